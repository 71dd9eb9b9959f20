// Replaces each Mermaid code block with its diagram.
for (const block of document.querySelectorAll(".highlight-mermaid")) {
  block.replaceChildren(block.textContent);
  block.className = "diagram";
}
mermaid.initialize({ startOnLoad: false, theme: "neutral" });
mermaid.run({ querySelector: ".diagram" });
