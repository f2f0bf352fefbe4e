import { CommandError } from "../terminal/command-error";
import { addressOf, freePort, isPortFree } from "@quorate/programs";

/** @throws {CommandError} An address for a gateway is in use. */
export async function checkClientUrls(urls: readonly string[], isFree = isPortFree): Promise<void> {
  for (const url of urls) {
    const { host, port } = addressOf(url);
    if (await isFree(host, port)) continue;
    const { hostname } = new URL(url);
    const free = await freePort(host, port < 55_536 ? port + 10_000 : 0).catch(() => undefined);
    const example = free === undefined ? "" : `: --client-urls http://${hostname}:${free}`;
    throw new CommandError(
      `Cannot listen on port ${port} of ${host}: it is in use, or this user may not use it. Stop the process that uses it, such as etcd, or choose ` +
        `another port${example}.`,
    );
  }
}
