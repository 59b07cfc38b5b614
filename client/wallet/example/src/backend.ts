/** Requests to the application's own server. */
export async function post<T>(path: string, body: object = {}): Promise<T> {
  const response = await fetch(`/api/${path}`, { method: "POST", body: JSON.stringify(body) });
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}
