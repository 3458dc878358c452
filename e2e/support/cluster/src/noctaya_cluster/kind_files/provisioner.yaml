# A patch for the ConfigMap of kind's provisioner.
data:
  config.json: |
    {
      "storageClassConfigs": {
        "standard": {
          "nodePathMap": [{ "node": "DEFAULT_PATH_FOR_NON_LISTED_NODES", "paths": ["/var/local-path-provisioner"] }]
        },
        "noctaya-shared": { "sharedFileSystemPath": "/var/noctaya-shared" }
      }
    }
