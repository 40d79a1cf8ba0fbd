# Adapts the package to tonic 0.12, which has another name for this feature.
s/"tls-ring"/"tls"/
