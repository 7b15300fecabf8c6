"""What has happened to a stack: the records on its nodes' volumes, its alerts and its slow logs, as one timeline."""
