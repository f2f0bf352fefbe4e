import { join } from "node:path";

import { Installation, namesOf } from "./installation";
import { MEMORY_LIMIT, NODE_FLAGS } from "./profile";
import type { Machine, Service } from "./unit";

const peerUrlOf = ({ ip }: Machine): string => `https://${ip}:2380`;

/** `quorate member` on each machine, with its own broker. The machines in the east join as standbys. */
export class Members extends Installation {
  protected readonly secretKinds = ["client"] as const;

  /** Follows "Restore a cluster" in docs/tasks/backup-and-restore.md. */
  async restore(backup: string): Promise<void> {
    this.votingSite = "west";
    for (const unit of this.unitsOn(this.voters, "member"))
      unit.start(
        `--initial-backup=${backup}`,
        `--initial-backup-from=${this.profile.path("backups")}`,
        `--initial-backup-key-file=${this.profile.backupKey}`,
      );
    await this.operator.untilConverged(namesOf(this.voters));
    this.boot(this.machines);
  }

  protected services(): readonly Service[] {
    return ["member"];
  }

  protected commandOf(service: Service, machine: Machine): readonly string[] {
    const { profile } = this;
    const program = this.programOf(service, machine);
    if (service === "backup-agent")
      return [
        ...program,
        ...profile.agentFlags(),
        "--nats-url=nats://127.0.0.1:4223",
        `--broker-credentials=${join(machine.disk, "broker/backup.nkey")}`,
      ];
    const clientUrl = `https://${this.addressOf(machine.name)}`;
    const peerUrl = peerUrlOf(machine);
    return [
      ...[...program, `--data-dir=${machine.disk}`, `--initial-cluster-token=${this.cluster}`],
      ...[`--listen-client-urls=${clientUrl}`, `--advertise-client-urls=${clientUrl}`],
      ...[`--listen-peer-urls=${peerUrl}`, `--initial-advertise-peer-urls=${peerUrl}`],
      `--listen-nats-url=tls://${machine.ip}:4222`,
      `--nats-clients=${profile.path("broker", "credentials")}`,
      ...[...profile.gatewayFlags(machine), ...profile.peerTlsFlags(machine), ...NODE_FLAGS, MEMORY_LIMIT],
      ...this.#topologyFlags(machine),
    ];
  }

  #topologyFlags({ site }: Machine): string[] {
    const initialMembers = this.machines.filter((machine) => machine.site === "west");
    if (site === "east")
      return ["--site=east", "--standby", `--join=${initialMembers.map(peerUrlOf).join()}`];
    return [
      `--initial-cluster=${initialMembers.map((initialMember) => `${initialMember.name}=${peerUrlOf(initialMember)}`).join()}`,
      ...(this.topology === "standby" ? ["--site=west"] : []),
      ...(this.topology === "witness" ? [`--witness=file://${this.profile.path("witness")}`] : []),
    ];
  }
}
