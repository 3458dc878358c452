# Apply, ApplyBackendService
apiVersion: v1
kind: Service
metadata:
  name: chat-backend
  namespace: team
  labels:
    app.kubernetes.io/name: chat
    app.kubernetes.io/managed-by: noctaya
    serving.noctaya.io/llmservice: chat
  annotations:
    serving.noctaya.io/metrics: 'false'
spec:
  selector:
    app.kubernetes.io/name: chat
    app.kubernetes.io/managed-by: noctaya
    serving.noctaya.io/llmservice: chat
  ports:
  - name: http
    port: 80
    targetPort: http
    protocol: TCP
