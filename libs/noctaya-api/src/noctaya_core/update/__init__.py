"""The rules of `updatePolicy`, which the operator and `noctaya run` share."""
