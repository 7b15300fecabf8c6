title: A replica on a slow link
fault:
  do: slow-link
  target: replica
  kilobits: 64
hold_seconds: 5
max_downtime_seconds: 1
max_loss_seconds: 0
