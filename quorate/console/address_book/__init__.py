"""The address book and the spending tiers as editable tables: drafts, CSV files and token presets."""
