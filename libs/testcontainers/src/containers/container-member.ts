import type { StartedTestContainer } from "testcontainers";
import type { ControlledMember } from "../cluster/controlled-member";
import { TestClusterError } from "../cluster/errors";
import { ContainerProcess } from "./container-process";

/**
 * Returns a shell script that sends a signal to the broker in the container. The script searches /proc,
 * because the image has only a shell and no tool such as `pkill`.
 */
const signalBrokerScript = (signal: "STOP" | "CONT"): string =>
  'for file in /proc/[0-9]*/comm; do read -r name < "$file" || continue; ' +
  '[ "$name" = nats-server ] || continue; pid=${file#/proc/}; ' +
  `kill -${signal} "\${pid%/comm}" && found=yes; done 2>/dev/null; [ "$found" = yes ]`;

/** A member in a container of its own. */
export class ContainerMember extends ContainerProcess implements ControlledMember {
  constructor(
    readonly name: string,
    readonly clientEndpoint: string,
    readonly natsUrl: string,
    container: StartedTestContainer,
  ) {
    super("member", clientEndpoint, container);
  }

  protected override pauseChildren(): Promise<void> {
    return this.cutOff();
  }

  protected override unpauseChildren(): Promise<void> {
    return this.reconnect();
  }

  cutOff(): Promise<void> {
    return this.#signalBroker("STOP");
  }

  reconnect(): Promise<void> {
    return this.#signalBroker("CONT");
  }

  async #signalBroker(signal: "STOP" | "CONT"): Promise<void> {
    const { exitCode, output } = await this.container.exec(["/bin/sh", "-c", signalBrokerScript(signal)]);
    if (exitCode !== 0)
      throw new TestClusterError("usage", `Can't signal the broker of ${this.name} (${exitCode}). ${output}`);
  }
}
