# A service on a dedicated node pool. It needs the runtime of examples/nvidia/a10, the RuntimeClass that
# NVIDIA's GPU Operator creates, and podTemplates.allow=all in the operator's chart.
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: qwen-dedicated
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: hf://Qwen/Qwen2.5-7B-Instruct
  runtime:
    name: vllm-nvidia-a10
  resources: { cpu: "8", memory: 32Gi }
  scaling:
    activationTimeout: 20m
  cache: { size: 30Gi, prewarm: true }
  podTemplate:
    metadata:
      labels: { team: search }
    spec:
      runtimeClassName: nvidia
      tolerations:                   # the prewarm Job gets these too
        - { key: dedicated, value: search, effect: NoSchedule }
      volumes:
        - name: dshm                 # the engine's /dev/shm
          emptyDir: { sizeLimit: 8Gi }
      containers:
        - name: serving              # the engine
          env:
            - name: HTTPS_PROXY
              valueFrom:
                secretKeyRef: { name: proxy, key: url, optional: true }
          resources:
            requests: { ephemeral-storage: 10Gi }
  endpoint: { stallTimeout: 10m }
