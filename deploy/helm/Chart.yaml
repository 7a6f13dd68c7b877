apiVersion: v2
name: fencekv
description: Replicated key-value store with fencing tokens
type: application
version: 0.14.0
appVersion: "0.14.0"
kubeVersion: ">=1.30.0-0" # for the sleep in preStop
