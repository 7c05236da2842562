cdiVersion: 0.7.0
kind: example.com/card
devices:
  - name: "0"
    containerEdits:
      env: [CARD=zero]
      deviceNodes:
        - {path: /dev/card0, hostPath: /dev/zero, type: c, major: 1, minor: 5, fileMode: 0660, permissions: rw}
containerEdits:
  additionalGids: [44]
  mounts:
    - hostPath: /etc/passwd
      containerPath: /opt/card/users
      options: [ro, bind]
  hooks:
    - hookName: createContainer
      path: /bin/true
      args: ["true", "--flag"]
      timeout: 5
