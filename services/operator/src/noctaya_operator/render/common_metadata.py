"""Adds `spec.commonMetadata` to rendered objects, and to what Kubernetes makes from their templates."""

from __future__ import annotations

import json
from copy import deepcopy

from noctaya_api.v1alpha1._common_metadata import RECORD, CommonMetadata
from noctaya_core.manifests.readable import mapping, readable
from pydantic import ValidationError

from noctaya_operator.kube.objects import Object, annotations_of
from noctaya_operator.kube.resources import CLAIM_TEMPLATES


def with_common_metadata(obj: Object, common: CommonMetadata | None) -> Object:
    """Add the keys that an object lacks, so that the operator and an administrator's Pod template win."""
    if common is None or not (given := common.manifest()):
        return obj
    obj = deepcopy(obj)
    parts, spec = [obj], obj.get("spec", {})
    if obj["kind"] == CLAIM_TEMPLATES.kind:
        parts.append(spec)
    if template := spec.get("template"):
        volumes = (volume.get("ephemeral") or {} for volume in template["spec"].get("volumes") or ())
        parts += [template, *filter(None, (volume.get("volumeClaimTemplate") for volume in volumes))]
    for part in parts:
        metadata = part.setdefault("metadata", {})
        for field, values in given.items():
            metadata[field] = values | (metadata.get(field) or {})
        metadata["annotations"] = {**annotations_of(part), RECORD: json.dumps(given, sort_keys=True)}
    return obj


def asked_metadata(owner: Object) -> CommonMetadata:
    """Read the commonMetadata of an owner whose spec may be invalid."""
    return readable(CommonMetadata, mapping(mapping(owner.get("spec")).get("commonMetadata")))


def recorded_metadata(obj: Object) -> CommonMetadata:
    """Read the commonMetadata that an object or a template was given."""
    try:
        return CommonMetadata.model_validate_json(annotations_of(obj).get(RECORD, "{}"))
    except ValidationError:
        return CommonMetadata()


def has_same_record(one: Object, other: Object) -> bool:
    """Tell whether two objects were given the same commonMetadata."""
    return annotations_of(one).get(RECORD) == annotations_of(other).get(RECORD)
