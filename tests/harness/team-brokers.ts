import { spawn } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { CapturedOutput, killAndWait } from "./child-process";
import { eventually } from "./eventually";
import { freePorts } from "./ports";
import { repositoryRoot } from "./repository";
import { TestAuthority, writePair } from "./test-authority";

export const NATS_SERVER = join(repositoryRoot, "node_modules", ".bin", "nats-server");

/** A NATS cluster with routes and TLS, as a team runs it before it adopts Quorate. */
export class TeamBrokers implements AsyncDisposable {
  readonly authority = new TestAuthority("brokers");
  readonly #running = new AsyncDisposableStack();

  private constructor(
    private readonly directory: string,
    readonly ports: readonly number[],
    private readonly routePorts: readonly number[],
  ) {}

  /** @param directory The directory for the brokers' configuration. */
  static async plan(directory: string, count: number): Promise<TeamBrokers> {
    const ports = await freePorts(2 * count);
    mkdirSync(directory, { recursive: true });
    return new TeamBrokers(directory, ports.slice(0, count), ports.slice(count));
  }

  get urls(): string[] {
    return this.ports.map((port) => `tls://127.0.0.1:${port}`);
  }

  /**
   * Starts the brokers.
   *
   * @param shared The configuration that all have in common.
   */
  async start(shared: string): Promise<void> {
    const files = { cert: join(this.directory, "server.crt"), key: join(this.directory, "server.key") };
    writePair(files, this.authority.issue({ hosts: ["127.0.0.1", "localhost"] }));
    const routes = this.routePorts.map((port) => `"nats://127.0.0.1:${port}"`).join();
    const logs = this.ports.map((port, index) => {
      const path = join(this.directory, `b${index + 1}.conf`);
      const ownConfig = [
        `listen: 127.0.0.1:${port}`,
        `tls { cert_file: "${files.cert}", key_file: "${files.key}", timeout: 10 }`,
        `cluster { name: team, listen: 127.0.0.1:${this.routePorts[index]}, routes: [${routes}] }`,
      ];
      writeFileSync(path, [...ownConfig, shared].join("\n"));
      const child = spawn(NATS_SERVER, ["-c", path]);
      this.#running.defer(() => killAndWait(child));
      return new CapturedOutput(child);
    });
    await eventually("the brokers to be ready", { withinMs: 20_000 }, () => {
      const notReady = logs.find(({ stderr }) => !stderr.includes("Server is ready"));
      if (notReady !== undefined) throw new Error(notReady.stderr);
      return true;
    });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#running.disposeAsync();
  }
}
