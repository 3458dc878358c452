package scalers

import v2 "k8s.io/api/autoscaling/v2"

// Defined in one of the scalers that are left out, used by the external one.
const externalMetricType = v2.ExternalMetricSourceType
