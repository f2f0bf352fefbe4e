import type { ChildProcess } from "node:child_process";

import { inheritedEnvironment, killAndWait } from "../../harness/child-process";
import { freePorts } from "../../harness/ports";
import { runToEnd, spawnCommand, type CommandLine, type InstalledMember } from "./installed-member";

/** No program of this checkout is on the path. */
export const CLEAN_ENVIRONMENT: NodeJS.ProcessEnv & { readonly PATH: string } = {
  ...inheritedEnvironment(),
  PATH: (process.env["PATH"] ?? "")
    .split(":")
    .filter((directory) => !directory.includes("node_modules"))
    .join(":"),
};

/**
 * Runs a command that must succeed, without anything of this checkout.
 *
 * @returns What it has printed.
 */
export async function install(command: CommandLine, cwd?: string): Promise<string> {
  const { exitCode, stdout, stderr } = await runToEnd(command, CLEAN_ENVIRONMENT, cwd);
  if (exitCode !== 0) throw new Error(`${command.join(" ")} failed (${exitCode}):\n${stdout}${stderr}`);
  return stdout;
}

/** A member of a program that was installed in a directory. */
export class LocalMember implements InstalledMember, AsyncDisposable {
  readonly environment = CLEAN_ENVIRONMENT;
  readonly endpoint: string;
  readonly natsUrl: string;
  #process: ChildProcess;

  private constructor(
    private readonly program: string,
    private readonly flags: readonly string[],
    [client, nats]: readonly number[],
  ) {
    this.endpoint = `127.0.0.1:${client}`;
    this.natsUrl = `nats://127.0.0.1:${nats}`;
    this.#process = this.#start();
  }

  static async start(program: string, dataDir: string): Promise<LocalMember> {
    const [client, peer, nats] = await freePorts(3);
    const flags = [
      ...["--data-dir", dataDir, "--listen-nats-url", `nats://127.0.0.1:${nats}`],
      ...["--listen-client-urls", `http://127.0.0.1:${client}`],
      ...["--advertise-client-urls", `http://127.0.0.1:${client}`],
      ...["--listen-peer-urls", `http://127.0.0.1:${peer}`],
    ];
    return new LocalMember(program, flags, [client!, nats!]);
  }

  readonly quorate = (...args: readonly string[]): CommandLine => [this.program, ...args];

  readonly restart = async (): Promise<void> => {
    await killAndWait(this.#process, "SIGTERM");
    this.#process = this.#start();
  };

  #start(): ChildProcess {
    // Its broker's end is tied to its own, so that nothing stays behind.
    return spawnCommand([this.program, "member", ...this.flags], this.environment, undefined, "endless")
      .child;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await killAndWait(this.#process, "SIGTERM");
  }
}
