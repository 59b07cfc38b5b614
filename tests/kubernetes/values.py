"""Values for the charts: the required ones, and sets that enable every optional template."""

IMAGE = {"repository": "registry.example.com/quorate"}
COORDINATOR_MINIMUM = {"image": IMAGE, "host": "quorate.example.com", "trustedProxies": ["10.42.0.0/16"]}
SIGNER_MINIMUM = {"image": IMAGE, "coordinatorUrl": "https://quorate.example.com", "secretName": "node"}

_SHARED = {
    "image": IMAGE | {"tag": "1.2", "digest": "sha256:" + "5a" * 32, "pullSecrets": ["registry"]},
    "caBundle": {"configMap": "ca"},
    "serviceAccountName": "quorate",
    "podAnnotations": {"example.com/note": "yes"},
    "podLabels": {"team": "custody"},
    "priorityClassName": "system-cluster-critical",
    "nodeSelector": {"pool": "custody"},
    "tolerations": [{"key": "custody", "operator": "Exists"}],
    "affinity": {"podAntiAffinity": {}},
    "extraVolumes": [{"name": "extra", "emptyDir": {}}],
    "extraVolumeMounts": [{"name": "extra", "mountPath": "/extra"}],
}
COORDINATOR_EVERYTHING = {
    **COORDINATOR_MINIMUM,
    **_SHARED,
    "extraHosts": ["quorate-web.quorate.svc"],
    "trustedProxies": ["10.42.0.0/16", "192.0.2.7", "fd00::/64"],
    "secrets": {"DATABASE_URL": {"name": "postgres-app", "key": "uri"}, "METRICS_TOKEN": {}},
    "settings": {"API_RATE": 0, "REQUEST_LIFETIME_MS": 259_200_000, "OIDC_NAME": 'Example: "yes"'},
    "web": {"autoscaling": {"enabled": True}, "listenAddress": "::"},
    "worker": {"autoscaling": {"enabled": True}},
    "service": {"annotations": {"example.com/note": "yes"}},
    "ingress": {"enabled": True, "className": "traefik", "tlsSecretName": "tls", "annotations": {"a": "b"}},
    "networkPolicy": {"enabled": True, "from": [{"ipBlock": {"cidr": "10.42.0.0/16"}}]},
    "serviceMonitor": {"enabled": True, "labels": {"release": "prometheus"}},
}
SIGNER_EVERYTHING = {
    **SIGNER_MINIMUM,
    **_SHARED,
    "kind": "service",
    "keyCommand": "/extra/fetch-key alice",
    "policy": 'version = 7\n# {{ "text" }}\n',
    "storage": {"className": "encrypted", "accessMode": "ReadWriteOnce"},
    "backups": {"className": "replicated"},
    "page": {"enabled": True},
    "env": {"HTTPS_PROXY": "http://proxy.example.com:3128"},
    "envFromSecret": "kms",
}
