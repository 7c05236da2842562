# What this version does not act on yet.
server {
  raft_protocol = 2
}
vault {
  token = "of-older-versions"
}
