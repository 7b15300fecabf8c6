"""What users declare: the fields of a spec, their defaults and checks, and the supported engines and modules."""
