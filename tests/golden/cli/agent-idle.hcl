# What this version does not act on yet.
server {
  raft_protocol = 2
}
vault {
  connection_retry_interval = "30s"
}
