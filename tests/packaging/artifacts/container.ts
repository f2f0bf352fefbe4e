import { succeed } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { WITHIN_MS, type InstalledMember } from "./installed-member";

export interface ContainerOptions {
  /** More flags for `docker run`. */
  readonly flags?: readonly string[];
}

/** A container without a network. Disposing of it removes it with its data. */
export class Container implements AsyncDisposable {
  private constructor(readonly id: string) {}

  static async start(image: string, { flags = [] }: ContainerOptions = {}): Promise<Container> {
    const id = await succeed("docker", ["run", "--detach", "--network=none", ...flags, image]);
    return new Container(id.trim());
  }

  /**
   * Runs a program in the container.
   *
   * @returns Its output.
   * @throws {Error} It failed.
   */
  run(...command: readonly string[]): Promise<string> {
    return succeed("docker", ["exec", this.id, ...command]);
  }

  /** Repeats a command until it succeeds. */
  async untilResponses(...command: readonly string[]): Promise<void> {
    await eventually(`${command[0]} to succeed`, { withinMs: WITHIN_MS, everyMs: 100 }, async () => {
      await this.run(...command);
      return true;
    });
  }

  async restart(): Promise<void> {
    await succeed("docker", ["restart", this.id]);
  }

  /** The member that runs here, at etcd's port. */
  member(restart: () => Promise<unknown>): InstalledMember {
    return {
      quorate: (...args) => ["docker", "exec", this.id, "quorate", ...args],
      environment: process.env,
      endpoint: "127.0.0.1:2379",
      restart: async () => void (await restart()),
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await succeed("docker", ["rm", "--force", "--volumes", this.id]);
  }
}
