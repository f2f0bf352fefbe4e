import { spawn, spawnSync, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { startTestCluster, type TestCluster } from "@quorate/testcontainers/local";

const IMAGE = "quorate:0.5.0";
const WAIT_MS_MAX = 60_000;

/** Starts three members: in containers if Docker has the image, and else as processes. */
export async function startCluster(): Promise<TestCluster> {
  const hasImage = spawnSync("docker", ["image", "inspect", IMAGE]).status === 0;
  console.log(`The members run ${hasImage ? "in containers" : "as processes"}.`);
  if (!hasImage) return startTestCluster({ members: 3 });
  const { QuorateContainer } = await import("@quorate/testcontainers");
  return new QuorateContainer(IMAGE).withMembers(3).start();
}

/** Looks until it finds something. */
export async function until<T>(what: string, look: () => T | Promise<T>): Promise<NonNullable<T>> {
  for (const end = Date.now() + WAIT_MS_MAX; Date.now() < end; await sleep(50)) {
    const found = await look();
    if (found) return found;
  }
  throw new Error(`Waited in vain for ${what}.`);
}

/** A service in a process of its own. */
export class Service {
  readonly #child: ChildProcess;
  readonly #exited: Promise<unknown>;
  #output = "";

  constructor(name: string, env: NodeJS.ProcessEnv) {
    const program = fileURLToPath(new URL(`../src/${name}.js`, import.meta.url));
    this.#child = spawn(process.execPath, [program], { env, stdio: ["ignore", "pipe", "inherit"] });
    this.#child.stdout?.setEncoding("utf8").on("data", (text: string) => (this.#output += text));
    this.#exited = once(this.#child, "exit");
  }

  printed(pattern: RegExp): Promise<RegExpExecArray> {
    return until(`the line ${pattern}`, () => pattern.exec(this.#output));
  }

  /** @returns The exit code, or `null` if the signal has killed it. */
  async end(signal: NodeJS.Signals): Promise<number | null> {
    this.#child.kill(signal);
    await this.#exited;
    return this.#child.exitCode;
  }
}

interface Span {
  name: string;
  traceId: string;
}

/** Starts a collector of OTLP over HTTP, which keeps the spans. */
export async function startCollector() {
  const spans: Span[] = [];
  const server = createServer((request, response) => {
    json(request).then(
      (body) => {
        const { resourceSpans } = body as { resourceSpans: { scopeSpans: { spans: Span[] }[] }[] };
        spans.push(...resourceSpans.flatMap(({ scopeSpans }) => scopeSpans.flatMap((scope) => scope.spans)));
        response.end("{}");
      },
      () => response.destroy(), // The sender was killed.
    );
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return { spans, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}
