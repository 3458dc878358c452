"""What a Noctaya process needs: start and stop, telemetry, the ExternalScaler, keys, usage and weights."""
