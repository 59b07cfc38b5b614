"""The figures of the overviews: totals, values in a currency, and the chart."""
