# The spec of a Pod that mounts a tmpfs on a folder of its node.
containers:
  - name: disk
    image: $image
    command: [python3, -c, $mount]
    startupProbe:
      exec: {command: [python3, -c, $probe]}
      periodSeconds: 1
      failureThreshold: 100
    securityContext: {runAsUser: 0, privileged: true}
    volumeMounts:
      - {name: disk, mountPath: /disk, mountPropagation: Bidirectional}
volumes:
  - name: disk
    hostPath: {path: $folder, type: DirectoryOrCreate}
