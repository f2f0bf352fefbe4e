import { readFileSync } from "node:fs";
import { join } from "node:path";
import { SupervisedProcess } from "@quorate/programs";
import { STOP_GRACE_MS, type ControlledProcess } from "../cluster/controlled-member";
import { TestClusterError } from "../cluster/errors";

export interface LocalProcessOptions {
  /** The name of the member that the process belongs to. */
  readonly name: string;
  readonly env: NodeJS.ProcessEnv;
  /** The directory of the whole cluster. */
  readonly folder: string;
}

const LOG_LINES_SHOWN = 10;

/**
 * A process of a test cluster on this machine. When the test process exits, this process is killed and the
 * cluster's directory is deleted.
 */
export class LocalProcess implements ControlledProcess {
  readonly member: string;
  readonly #logFile: string;
  readonly #process: SupervisedProcess;

  constructor(
    readonly kind: ControlledProcess["kind"],
    readonly url: string,
    command: readonly string[],
    { name, env, folder: directory }: LocalProcessOptions,
  ) {
    this.member = name;
    this.#logFile = join(directory, `${name}-${kind}.log`);
    const cleanupOnParentExit = { signal: "KILL", directory } as const;
    this.#process = new SupervisedProcess({
      launch: () => ({ command, env, output: this.#logFile, guard: cleanupOnParentExit, isBackground: true }),
    });
  }

  async start(): Promise<void> {
    this.#process.start();
  }

  async stop(): Promise<void> {
    await this.#process.stop({ signal: "SIGTERM", graceMs: STOP_GRACE_MS });
  }

  kill(): Promise<void> {
    return this.#process.kill();
  }

  async pause(): Promise<void> {
    this.#process.pause();
  }

  async unpause(): Promise<void> {
    this.#process.resume();
  }

  /** @throws {TestClusterError} The process has ended. The message has the end of its output. */
  checkRunning(): void {
    if (this.#process.status !== "failed") return;
    const lines = readFileSync(this.#logFile, "utf8").trimEnd().split("\n").slice(-LOG_LINES_SHOWN);
    throw new TestClusterError(
      "start",
      `The ${this.kind} of ${this.member} has ended. Its last output:\n${lines.join("\n")}`,
    );
  }
}
