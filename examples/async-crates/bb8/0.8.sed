# Adapts the package to bb8 0.8, whose trait has boxed futures.
s/^impl ManageConnection/#[async_trait::async_trait] &/
