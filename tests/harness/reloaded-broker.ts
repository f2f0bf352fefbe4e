import { writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { startNatsServer, type NatsServer } from "@quorate/testing";
import { tmpdir } from "node:os";

export interface ReloadedBroker extends NatsServer, AsyncDisposable {
  /** Replaces the configuration. It takes effect after a restart or SIGHUP. */
  configure(config: string): void;
}

/** Starts a broker whose configuration lies in the file `path`, and may include files beside it. */
export async function startReloadedBroker(path: string, config: string): Promise<ReloadedBroker> {
  const configure = (text: string): void => writeFileSync(path, text);
  configure(config);
  // nats-server includes only relative paths, and its main file is in a temporary directory.
  const broker = await startNatsServer({ config: `include "${join("..", relative(tmpdir(), path))}"` });
  return Object.assign(broker, { configure, [Symbol.asyncDispose]: () => broker.stop() });
}
