apiVersion: v2
name: quorate
description: The Quorate coordinator, with external Postgres and Redis. It holds no key shares.
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.29.0-0"
