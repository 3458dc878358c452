apiVersion: v1
kind: PersistentVolume
metadata: { name: noctaya-shared-$number }
spec:
  capacity: { storage: 20Gi }
  accessModes: [ReadWriteOnce, ReadWriteMany]
  persistentVolumeReclaimPolicy: Retain
  storageClassName: noctaya-shared
  hostPath: { path: /var/noctaya-shared/noctaya-shared-$number, type: DirectoryOrCreate }
