# Adapts the package to axum-prometheus 0.7, which is for axum 0.7.
s/^axum.workspace = true/axum = "0.7"/
s|"/square/{number}"|"/square/:number"|
