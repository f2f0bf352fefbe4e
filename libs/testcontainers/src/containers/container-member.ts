import { getContainerRuntimeClient, type StartedTestContainer } from "testcontainers";
import type { ControlledMember } from "../cluster/cluster-controls";
import { TestClusterError } from "../cluster/errors";

type Container = ReturnType<Awaited<ReturnType<typeof getContainerRuntimeClient>>["container"]["getById"]>;

/** Sends a signal to the broker inside. The image has no program for that, only a shell. */
const signalBroker = (signal: "STOP" | "CONT"): string =>
  'for file in /proc/[0-9]*/comm; do read -r name < "$file" || continue; ' +
  '[ "$name" = nats-server ] || continue; pid=${file#/proc/}; ' +
  `kill -${signal} "\${pid%/comm}" && found=yes; done 2>/dev/null; [ "$found" = yes ]`;

/** A member in a container of its own. */
export class ContainerMember implements ControlledMember {
  #pausedBy: "docker" | "signals" | undefined;

  constructor(
    readonly name: string,
    readonly clientEndpoint: string,
    readonly natsUrl: string,
    private readonly container: StartedTestContainer,
  ) {}

  async kill(): Promise<void> {
    // Docker refuses to kill a paused container.
    if (this.#pausedBy !== undefined) await this.unpause();
    await (await this.#docker()).kill();
  }

  async start(): Promise<void> {
    await (await this.#docker()).start();
  }

  async pause(): Promise<void> {
    const container = await this.#docker();
    try {
      await container.pause();
      this.#pausedBy = "docker";
    } catch (error) {
      // On a busy machine with cgroup v1, Docker gives up before all threads have stopped.
      if (!String(error).includes("unable to freeze")) throw error;
      await container.kill({ signal: "SIGSTOP" });
      this.#pausedBy = "signals";
      await this.cutOff();
    }
  }

  async unpause(): Promise<void> {
    const container = await this.#docker();
    if (this.#pausedBy === "signals") {
      await this.reconnect();
      await container.kill({ signal: "SIGCONT" });
    } else await container.unpause();
    this.#pausedBy = undefined;
  }

  cutOff(): Promise<void> {
    return this.#signalBroker("STOP");
  }

  reconnect(): Promise<void> {
    return this.#signalBroker("CONT");
  }

  async #signalBroker(signal: "STOP" | "CONT"): Promise<void> {
    const { exitCode, output } = await this.container.exec(["/bin/sh", "-c", signalBroker(signal)]);
    if (exitCode !== 0)
      throw new TestClusterError("usage", `Can't signal the broker of ${this.name} (${exitCode}). ${output}`);
  }

  async #docker(): Promise<Container> {
    return (await getContainerRuntimeClient()).container.getById(this.container.getId());
  }
}
