// Shows below the Recipient field the addresses of the chosen name, or the whole of a long pasted text.
const input = document.querySelector("input[list=recipient-names]");
const output = document.getElementById("recipient-addresses");
const addresses = new Map([...input.list.options].map((option) => [option.value.toLowerCase(), option.label]));

function showAddresses() {
  const text = input.value.trim();
  const known = addresses.get(text.normalize().toLowerCase());
  const isCut = input.scrollWidth > input.clientWidth;
  output.textContent = known ? known.replaceAll("; ", "\n") : isCut ? text : "";
}

input.addEventListener("input", showAddresses);
showAddresses();
