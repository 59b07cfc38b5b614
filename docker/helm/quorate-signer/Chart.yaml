apiVersion: v2
name: quorate-signer
description: One Quorate signer node. Install it in another cluster or account than the coordinator and the other nodes.
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.29.0-0"
