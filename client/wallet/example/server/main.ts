/** The example's server, which bin/wallet-example starts. Its login has no password, so it is only a demo. */
import { execFile } from "node:child_process";
import { json } from "node:stream/consumers";
import { promisify } from "node:util";
import { build, type Connect, preview } from "vite";
import { startChains } from "./chains.ts";

const { port, tokenCommand, ...quorate } = JSON.parse(process.argv[2]);

async function login({ user }: { user: string }): Promise<string> {
  if (!/^\w{1,40}$/.test(user)) throw new Error("The user name must have 1 to 40 letters or digits.");
  const { stdout } = await promisify(execFile)(tokenCommand[0], [...tokenCommand.slice(1), user]);
  return JSON.parse(stdout).token;
}

for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit());
const routes = new Map(Object.entries({ login, ...(await startChains()) }));

const api: Connect.NextHandleFunction = async (request, response, next) => {
  const route = routes.get(request.url?.slice(1) ?? "");
  if (!route || request.headers.origin !== `http://${request.headers.host}`) return next();
  try {
    const result = await route((await json(request)) as never);
    response.writeHead(200, { "Content-Type": "application/json" }).end(JSON.stringify(result ?? null));
  } catch (error) {
    response.writeHead(400, { "Content-Type": "text/plain" }).end((error as Error).message);
  }
};

await build({ logLevel: "warn", define: { QUORATE: JSON.stringify(quorate) } });
const policy = `default-src 'self'; img-src data:; connect-src 'self' ${quorate.url}; frame-ancestors 'none'`;
await preview({
  preview: { host: "127.0.0.1", port, strictPort: true, headers: { "Content-Security-Policy": policy } },
  plugins: [{ name: "api", configurePreviewServer: (server) => void server.middlewares.use("/api", api) }],
});
process.stdout.write(`The example is running at http://localhost:${port}. Press Ctrl+C to stop it.\n`);
