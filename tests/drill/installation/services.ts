import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { clientPaths } from "../../harness/certificate-directory";
import { repositoryRoot } from "../../harness/repository";
import { NATS_SERVER } from "../../harness/team-brokers";
import { Installation } from "./installation";
import { MEMORY_LIMIT, NODE_FLAGS, type SecretKind } from "./profile";
import { HEALTH_PORTS, type Machine, type Service } from "./unit";

export const ROUTE_PORT = 6222;

/**
 * A raft-node, a gateway, a fan-out and one of the user's own brokers on each machine, as in
 * docs/tasks/services-apart.md.
 */
export class Services extends Installation {
  protected readonly secretKinds = ["client", "node", "gateway", "fanout", "backup"] as const;

  /** Follows "Restore a cluster" in docs/tasks/backup-and-restore.md. */
  async restore(backup: string): Promise<void> {
    const source = [...this.profile.backupFlags, `--backup=${backup}`];
    for (const machine of this.machines)
      await this.commandOn(
        machine,
        ...["restore", "--layout=raft-node", ...source],
        ...[`--name=${machine.name}`, `--cluster=${this.cluster}`, ...this.#identityFlags(machine)],
      );
    this.boot(this.machines);
    await this.operator.untilConverged(this.names);
  }

  protected services(): readonly Service[] {
    return ["nats-server", "raft-node", "watch-fanout", "kv-gateway"];
  }

  protected commandOf(service: Service, machine: Machine): readonly string[] {
    if (service === "nats-server") return [NATS_SERVER, "--config", this.#writeBrokerConfig(machine)];
    const { trustedCaFile, certFile, keyFile } = clientPaths(this.profile.certificateOf("services"));
    const commandAs = (kind: SecretKind): string[] => [
      ...[...this.programOf(service, machine), `--nats-url=${this.natsUrls.join()}`],
      ...[`--broker-credentials=${this.profile.secretOf(kind)}`, `--broker-trusted-ca-file=${trustedCaFile}`],
      ...[`--broker-cert-file=${certFile}`, `--broker-key-file=${keyFile}`],
    ];
    const clientUrl = `https://${this.addressOf(machine.name)}`;
    if (service === "backup-agent") return [...commandAs("backup"), ...this.profile.agentFlags()];
    if (service === "watch-fanout") return [...commandAs("fanout"), MEMORY_LIMIT];
    if (service === "kv-gateway")
      return [
        ...[...commandAs("gateway"), MEMORY_LIMIT, ...this.profile.gatewayFlags(machine)],
        ...[`--listen-client-urls=${clientUrl}`, `--home-member=${machine.name}`],
      ];
    return [
      ...[...commandAs("node"), MEMORY_LIMIT, ...NODE_FLAGS, ...this.#identityFlags(machine)],
      `--advertise-client-urls=${clientUrl}`,
    ];
  }

  #identityFlags(machine: Machine): string[] {
    return [`--data-dir=${machine.disk}`, `--initial-cluster=${this.names.join()}`];
  }

  /**
   * Adds addresses, mTLS and users to the configuration that Quorate ships. It leaves the pings at NATS's
   * defaults, as a user's brokers may have them. These brokers then keep an unresponsive connection for
   * minutes.
   *
   * @returns The path of the file.
   */
  #writeBrokerConfig({ name, ip }: Machine): string {
    const file = (fileName: string): string =>
      JSON.stringify(this.profile.certificates.memberFile(name, fileName));
    const tls = (certificate: string, ca: string): string =>
      `tls { cert_file: ${file(`${certificate}.crt`)}, key_file: ${file(`${certificate}.key`)}, ca_file: ${file(ca)}, verify: true, timeout: 5 }`;
    const routes = this.machines.map((other) => `"nats://${other.ip}:${ROUTE_PORT}"`).join();
    const lines = [
      readFileSync(join(repositoryRoot, "infra/nats/broker.conf"), "utf8").replaceAll(/^ping_.*$/gm, ""),
      ...[`server_name: ${name}`, `listen: "${ip}:4222"`, `http: "${ip}:${HEALTH_PORTS["nats-server"]}"`],
      tls("server", "ca.crt"),
      `cluster { name: team, listen: "${ip}:${ROUTE_PORT}", routes: [${routes}], ${tls("peer", "peer-ca.crt")} }`,
      'include "permissions.conf"',
    ];
    const path = this.profile.path("broker", `${name}.conf`);
    writeFileSync(path, `${lines.join("\n")}\n`);
    return path;
  }
}
