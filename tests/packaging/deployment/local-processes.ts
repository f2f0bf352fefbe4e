import { spawn, type ChildProcess } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { inheritedEnvironment, CapturedOutput, killAndWait, run } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { NATS_SERVER } from "../../harness/team-brokers";

/** A container as a chart or a compose file describes it. */
export interface PlannedContainer {
  /** Its host name, up to the first dot. */
  readonly name: string;
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  /** The files of each mounted directory. */
  readonly mounts: Readonly<Record<string, Readonly<Record<string, string>>>>;
}

const PORTS = ["2379", "2380", "2381", "2382", "2383", "4222", "6222", "8222"];
const ADDRESS = new RegExp(`([\\w-]+)(?:\\.[\\w-]+)*:(${PORTS.join("|")})\\b`, "g");
const WAIT = { withinMs: 90_000, everyMs: 200 };

/**
 * Runs containers as processes of this machine. Only their ports and mounted directories are replaced, so no
 * image is needed.
 */
export class LocalProcesses implements AsyncDisposable {
  readonly #running = new Map<string, { readonly child: ChildProcess; readonly output: CapturedOutput }>();

  private constructor(
    private readonly directory: string,
    private readonly containers: readonly PlannedContainer[],
    private readonly ports: readonly number[],
  ) {}

  static async start(directory: string, containers: readonly PlannedContainer[]): Promise<LocalProcesses> {
    const all = new LocalProcesses(directory, containers, await freePorts(containers.length * PORTS.length));
    for (const { name } of containers) all.#start(name);
    return all;
  }

  /** Where a port of a container is reached: `127.0.0.1:PORT`. */
  address(name: string, port: number | string): string {
    const at = this.containers.findIndex((container) => container.name === name);
    return `127.0.0.1:${this.ports[at * PORTS.length + PORTS.indexOf(`${port}`)]}`;
  }

  /** Kills a container, and starts it again with empty volumes. */
  async wipe(name: string): Promise<void> {
    await killAndWait(this.#running.get(name)!.child);
    rmSync(join(this.directory, name), { recursive: true });
    this.#start(name);
  }

  /**
   * Runs a command with the variables and files of a container.
   *
   * @returns What it printed.
   * @throws {Error} It failed.
   */
  async exec(name: string, command: readonly string[]): Promise<string> {
    const { program, args, environment } = this.#launch(name, command);
    const { exitCode, stdout, stderr } = await run(program, args, { timeoutMs: WAIT.withinMs, environment });
    if (exitCode !== 0) throw new Error(stdout + stderr);
    return stdout;
  }

  /** As `eventually`. A failure shows the end of each log. */
  until<T>(what: string, look: () => Promise<T | undefined | false> | T | undefined | false): Promise<T> {
    return eventually(what, WAIT, look).catch((cause: unknown) => {
      const logs = [...this.#running].map(
        ([name, { output }]) => `${name}:\n${(output.stdout + output.stderr).slice(-1500)}`,
      );
      throw new Error(`Waited in vain for ${what}\n${logs.join("\n")}`, { cause });
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#running.values()].map(({ child }) => killAndWait(child)));
  }

  #start(name: string): void {
    const { command, mounts } = this.#container(name);
    for (const [path, files] of Object.entries(mounts)) {
      mkdirSync(join(this.directory, name, path), { recursive: true });
      for (const [file, text] of Object.entries(files)) {
        const content = /\.(?:yaml|conf)$/.test(file) ? this.#here(name, text) : text;
        writeFileSync(join(this.directory, name, path, file), content, { mode: 0o600 });
      }
    }
    const { program, args, environment } = this.#launch(name, command);
    const child = spawn(program, args, { env: { ...inheritedEnvironment(), ...environment } });
    this.#running.set(name, { child, output: new CapturedOutput(child) });
  }

  #launch(name: string, [first = "", ...rest]: readonly string[]) {
    const args = rest.map((word) => this.#here(name, word));
    const variables = Object.entries(this.#container(name).environment);
    const environment = Object.fromEntries(
      variables.map(([variable, value]) => [variable, this.#here(name, value)]),
    );
    return first === "nats-server"
      ? { program: NATS_SERVER, args, environment }
      : { program: nodeExecutable, args: [serviceMain(first), ...args], environment };
  }

  #here(name: string, text: string): string {
    const mounted = Object.keys(this.#container(name).mounts).join("|") || "(?!)";
    const own = (port: string): string => this.address(name, port).split(":")[1]!;
    return text
      .replace(new RegExp(`(?<=^|[=" ])(?:${mounted})\\b`, "g"), (path) => join(this.directory, name, path))
      .replace(ADDRESS, (all, host: string, port: string) => {
        if (host === "0" || host === "127") return this.address(name, port);
        return this.containers.some((other) => other.name === host) ? this.address(host, port) : all;
      })
      .replace(/(?<=--port=|direct-connections: )\d+/, own)
      .replace("--addr=0.0.0.0", "--addr=127.0.0.1");
  }

  #container(name: string): PlannedContainer {
    return this.containers.find((container) => container.name === name)!;
  }
}
