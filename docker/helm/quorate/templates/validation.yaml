{{- /* The checks of the values that values.schema.json cannot express with a clear message. No object is rendered. */}}
{{- $own := dict "ALLOWED_HOSTS" "host and extraHosts" "FORWARDED_ALLOW_IPS" "trustedProxies" "SEPARATE_QUEUES" "worker.queues" "DJANGO_SETTINGS_MODULE" "its template" }}
{{- if .Values.caBundle.configMap }}
{{- $own = merge $own (dict "SSL_CERT_FILE" "caBundle" "REQUESTS_CA_BUNDLE" "caBundle") }}
{{- end }}
{{- range $setting := concat (keys .Values.settings) (keys .Values.secrets) }}
{{- with get $own $setting }}
{{- fail (printf "The chart sets %s from %s. Remove it from settings and secrets." $setting .) }}
{{- end }}
{{- end }}

{{- range $setting, $value := .Values.settings }}
{{- $hasLogin := regexMatch "(^|://)[^/@:[:space:]]*:[^/@[:space:]]+@" (toString $value) }}
{{- if or (hasKey $.Values.secrets $setting) (regexMatch "(PASSWORD|SECRET|TOKEN|SIGNING_KEY)$" $setting) $hasLogin }}
{{- fail (printf "%s is a secret, and Helm stores its values in plain text. Put it into a Secret, and list it in secrets instead of settings." $setting) }}
{{- end }}
{{- end }}

{{- /* The web server would silently ignore an IPv4 network that is not written with its first address. */}}
{{- range $proxy := .Values.trustedProxies }}
{{- if contains "." $proxy }}
{{- $parts := append (splitList "/" $proxy) "32" }}
{{- $length := atoi (index $parts 1) }}
{{- $isValid := le $length 32 }}
{{- $address := 0 }}
{{- range splitList "." (first $parts) }}
{{- $isValid = and $isValid (le (atoi .) 255) (eq . (atoi . | toString)) }}
{{- $address = add (mul $address 256) (atoi .) }}
{{- end }}
{{- $size := 1 }}
{{- range untilStep $length 32 1 }}
{{- $size = mul $size 2 }}
{{- end }}
{{- if not (and $isValid (eq (mod $address $size) 0)) }}
{{- fail (printf "trustedProxies: %s is not a valid address or network. Write a network with its first address, as in 10.42.0.0/16." $proxy) }}
{{- end }}
{{- end }}
{{- end }}
