// Draws the ```mermaid blocks of the MkDocs site. The build needs no network: the browser loads Mermaid, and only
// on pages that have a diagram. If it cannot, the diagram's source text stays visible.
const diagrams = document.querySelectorAll("code.language-mermaid");
if (diagrams.length > 0) {
  const script = document.createElement("script");
  script.src = "https://cdn.jsdelivr.net/npm/mermaid@11.17.2/dist/mermaid.min.js";
  script.integrity = "sha384-EOXBFmc3gx5mb+vn0vPvvGqACToJD24hhacX5Yx+8NUUQrHIle/Qi5Bg9o3zKwW2";
  script.crossOrigin = "anonymous";
  script.onload = () => mermaid.run({ nodes: diagrams });
  document.head.append(script);
}
