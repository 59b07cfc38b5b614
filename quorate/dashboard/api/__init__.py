"""The /v2 endpoints that give dashboards what the web console computes."""
