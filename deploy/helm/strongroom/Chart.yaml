apiVersion: v2
name: strongroom
description: S3-compatible object store for AI training data
type: application
version: 0.6.0
appVersion: "0.6.0"
kubeVersion: ">=1.27.0-0"
