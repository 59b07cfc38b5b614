// Runs the presets of the webhook form, each of which replaces the chosen events.
const presets = document.querySelector(".q-presets");
presets.hidden = false;
presets.addEventListener("click", ({ target }) => {
  const events = target.dataset.events?.split(" ");
  if (!events) return;
  for (const box of document.getElementsByName("subscribed_events")) box.checked = events.includes(box.value);
});
