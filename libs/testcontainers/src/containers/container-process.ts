import { getContainerRuntimeClient, type StartedTestContainer } from "testcontainers";
import { STOP_GRACE_MS, type ControlledProcess } from "../cluster/controlled-member";

type Container = ReturnType<Awaited<ReturnType<typeof getContainerRuntimeClient>>["container"]["getById"]>;

/** A program in a container of its own. */
export class ContainerProcess implements ControlledProcess {
  #pausedBy: "docker" | "signals" | undefined;

  constructor(
    readonly kind: ControlledProcess["kind"],
    readonly url: string,
    readonly container: StartedTestContainer,
  ) {}

  async stop(): Promise<void> {
    await (await this.#dockerContainer()).stop({ t: STOP_GRACE_MS / 1000 });
  }

  async kill(): Promise<void> {
    // Docker refuses to kill a paused container.
    if (this.#pausedBy !== undefined) await this.unpause();
    await (await this.#dockerContainer()).kill();
  }

  async start(): Promise<void> {
    await (await this.#dockerContainer()).start();
  }

  async pause(): Promise<void> {
    const container = await this.#dockerContainer();
    try {
      await container.pause();
      this.#pausedBy = "docker";
    } catch (error) {
      // On a busy machine with cgroup v1, Docker's pause can time out before all threads have stopped.
      // SIGSTOP is the fallback.
      if (!String(error).includes("unable to freeze")) throw error;
      await container.kill({ signal: "SIGSTOP" });
      this.#pausedBy = "signals";
      await this.pauseChildren?.();
    }
  }

  async unpause(): Promise<void> {
    const container = await this.#dockerContainer();
    if (this.#pausedBy === "signals") {
      await this.unpauseChildren?.();
      await container.kill({ signal: "SIGCONT" });
    } else await container.unpause();
    this.#pausedBy = undefined;
  }

  // Subclasses use these hooks to signal child processes, because Docker's signals reach only the main
  // process of a container.
  protected pauseChildren?(): Promise<void>;
  protected unpauseChildren?(): Promise<void>;

  async #dockerContainer(): Promise<Container> {
    return (await getContainerRuntimeClient()).container.getById(this.container.getId());
  }
}
