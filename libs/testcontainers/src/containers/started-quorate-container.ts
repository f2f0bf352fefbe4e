import type { QuorateClient } from "@quorate/client";
import {
  AbstractStartedContainer,
  type RestartOptions,
  type StartedNetwork,
  type StartedTestContainer,
} from "testcontainers";
import type { ClusterControls } from "../cluster/cluster-controls";
import type { ServiceKind, TestServices } from "../cluster/test-cluster";

/**
 * A cluster that runs in containers, one for each member or service. The methods that all containers of
 * testcontainers have, such as `getHost`, `exec` and `logs`, are about the first member or its gateway;
 * `stop` and `restart` are about all.
 */
export class StartedQuorateContainer extends AbstractStartedContainer implements TestServices {
  constructor(
    private readonly containers: readonly [StartedTestContainer, ...StartedTestContainer[]],
    private readonly controls: ClusterControls,
    /** The network that was made for this cluster. */
    private readonly network: StartedNetwork | undefined,
    /** What runs in each container, and for which member. */
    private readonly contents: readonly { readonly kind: string; readonly name: string }[] = [],
  ) {
    super(containers[0]);
  }

  /**
   * Returns the container of a member. With separate services, returns the container of the member's service
   * of this kind.
   */
  getMemberContainer(name: string, kind: ServiceKind = "raft-node"): StartedTestContainer | undefined {
    return this.containers[
      this.contents.findIndex((content) => content.name === name && [kind, "member"].includes(content.kind))
    ];
  }

  getClient(): QuorateClient {
    return this.controls.getClient();
  }

  getClusterName(): string {
    return this.controls.getClusterName();
  }

  getNatsUrls(): string[] {
    return this.controls.getNatsUrls();
  }

  getClientEndpoints(): string[] {
    return this.controls.getClientEndpoints();
  }

  getMembers(): string[] {
    return this.controls.getMembers();
  }

  getLeader(): Promise<string> {
    return this.controls.getLeader();
  }

  killLeader(): Promise<string> {
    return this.controls.killLeader();
  }

  killMember(name: string): Promise<void> {
    return this.controls.killMember(name);
  }

  startMember(name: string): Promise<void> {
    return this.controls.startMember(name);
  }

  pause(name?: string): Promise<string> {
    return this.controls.pause(name);
  }

  unpause(name?: string): Promise<void> {
    return this.controls.unpause(name);
  }

  partition(name?: string): Promise<string> {
    return this.controls.partition(name);
  }

  reconnect(name?: string): Promise<void> {
    return this.controls.reconnect(name);
  }

  stopService(kind: ServiceKind, member?: string): Promise<void> {
    return this.controls.stopService(kind, member);
  }

  startService(kind: ServiceKind, member?: string): Promise<void> {
    return this.controls.startService(kind, member);
  }

  heal(): Promise<void> {
    return this.controls.heal();
  }

  reset(): Promise<void> {
    return this.controls.reset();
  }

  /** Ends all failures, and restarts all members at once. */
  override async restart(options?: Partial<RestartOptions>): Promise<void> {
    await this.controls.heal();
    await Promise.all(this.containers.map((container) => container.restart(options)));
    await this.controls.heal(); // waits until all members serve
  }

  protected override async containerStopping(): Promise<void> {
    await this.controls.stop();
    await Promise.all(this.containers.slice(1).map((container) => container.stop()));
  }

  protected override async containerStopped(): Promise<void> {
    await this.network?.stop();
  }
}
