import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { findNatsServer, freePort, SupervisedProcess } from "@quorate/programs";
import { freeze } from "./freeze";

export interface NatsServerOptions {
  /** Default: a free port. */
  readonly port?: number;
  /** The broker's `max_payload` in bytes. Default: 1 MiB, as the broker's own. */
  readonly maxPayload?: number;
  /** More lines for the configuration file, such as `authorization { ... }`. */
  readonly config?: string;
}

/** A broker in its own process, for tests. */
export interface NatsServer {
  readonly url: string;
  readonly port: number;
  /** The pid of the running broker process, or of the last one if the broker is stopped. */
  readonly pid: number;
  /** Stops the broker and removes its files. Idempotent. Must always be called at the end. */
  stop(): Promise<void>;
  /** Ends the broker like a crash (SIGKILL). {@link restart} starts it again. */
  kill(): Promise<void>;
  /** Starts the broker again on the same port. Kills it first if it is running. */
  restart(): Promise<void>;
  /** Freezes the broker (SIGSTOP): connections stay open, but nothing is sent. */
  pause(): void;
  /** Continues a paused broker (SIGCONT). */
  resume(): void;
  /** Sends another signal, such as SIGUSR2 for lame-duck mode. */
  signal(signal: NodeJS.Signals): void;
}

/**
 * Starts `nats-server` on the loopback interface, and waits until it accepts clients. This is a plain broker,
 * without the configuration that Quorate generates for its own brokers.
 *
 * @throws {Error} The broker could not be started, or exited at once. The message contains the broker's
 *   output.
 */
export async function startNatsServer(options: NatsServerOptions = {}): Promise<NatsServer> {
  const { port = await freePort(), maxPayload = "1MB", config = "" } = options;
  const directory = await mkdtemp(join(tmpdir(), "quorate-nats-"));
  const configFile = join(directory, "nats.conf");
  await writeFile(configFile, `host: "127.0.0.1"\nport: ${port}\nmax_payload: ${maxPayload}\n${config}\n`);
  let ready = Promise.withResolvers<void>();
  let brokerOutput = "";
  let pid = 0;
  const broker = new SupervisedProcess({
    launch: () => ({
      command: [findNatsServer() ?? "nats-server", "--config", configFile],
      // The garbage collector setting with which `quorate` also starts a broker.
      env: { GOGC: "400", ...process.env },
      output: (line) => {
        if (brokerOutput.length < 100_000) brokerOutput += `${line}\n`; // only the beginning matters
        if (line.endsWith("Server is ready")) ready.resolve();
      },
    }),
    exited: ({ reason }) =>
      void ready.reject(new Error(`Cannot start nats-server: ${reason}\n${brokerOutput}`)),
  });
  const server: NatsServer = {
    url: `nats://127.0.0.1:${port}`,
    port,
    get pid() {
      return pid;
    },
    stop: async () => {
      await broker.kill("SIGTERM");
      await rm(directory, { recursive: true, force: true });
    },
    kill: () => broker.kill(),
    restart: async () => {
      await broker.kill();
      ready = Promise.withResolvers();
      broker.start();
      pid = broker.pid!;
      await ready.promise;
    },
    pause: () => {
      if (broker.pid !== undefined) freeze(broker.pid);
    },
    resume: () => broker.signal("SIGCONT"),
    signal: (signal) => broker.signal(signal),
  };
  await server.restart().catch(async (error: unknown) => {
    await server.stop();
    throw error;
  });
  return server;
}
