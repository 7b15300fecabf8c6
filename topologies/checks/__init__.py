"""The examinations behind `doctor`, `status` and `verify`. They report, and repair nothing."""
