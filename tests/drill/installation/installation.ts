import { rmSync } from "node:fs";

import type { ProcessResult } from "../../harness/child-process";
import { Operator, type OperatedCluster } from "../../harness/operator";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import type { Topology } from "../table";
import { QUORATE, TRACING, type Profile, type SecretKind } from "./profile";
import { HEALTH_PORTS, Unit, type Machine, type Service } from "./unit";

/**
 * A cluster on its machines. The subclasses hold what the manual says differently for members and for
 * separate services.
 */
export abstract class Installation implements OperatedCluster {
  /** The cluster's name on NATS. */
  readonly cluster = "prod";
  votingSite: Machine["site"] = "west";
  operator: Operator;
  readonly units: readonly Unit[];
  protected secretGeneration = 1;
  protected abstract readonly secretKinds: readonly SecretKind[];

  /** @param build The workspace whose programs run after the next start of each unit. */
  constructor(
    readonly topology: Topology,
    readonly machines: readonly Machine[],
    readonly profile: Profile,
    public build: string,
  ) {
    this.operator = new Operator(this, profile.certificateOf("client"));
    const unit = (service: Service, machine: Machine): Unit =>
      new Unit(service, machine, () => this.commandOf(service, machine));
    this.units = [
      ...this.services().flatMap((service) => machines.map((machine) => unit(service, machine))),
      ...[machines[0]!, machines.at(-1)!].map((machine) => unit("backup-agent", machine)),
    ];
  }

  /**
   * Makes the survivor of a quorum loss the cluster, with the command in `doctor`'s advice.
   *
   * @returns The command's output.
   */
  async recover(survivor: Machine, advice: string): Promise<string> {
    const [, advised] = /`quorate (recover[^`]*)`/.exec(advice) ?? [];
    if (advised === undefined) throw new Error(`doctor advises no recovery: ${advice}`);
    const recover = (...extraFlags: string[]): Promise<string> =>
      this.commandOn(survivor, ...advised.split(" "), "--yes", ...extraFlags);
    const output = await recover().catch(async (error: Error) => {
      // A separate raft-node can't restore a backup while it runs.
      const [, copy] = /Stop it, and run the command again with --use (\w+)/.exec(error.message) ?? [];
      if (copy === undefined) throw error;
      const node = this.unitsOn([survivor], "raft-node")[0]!;
      await node.stop();
      return await recover("--use", copy).finally(() => node.start());
    });
    await this.operator.untilListed(survivor.name);
    return output;
  }

  /** Starts a cluster from a backup, on machines that are down and empty. */
  abstract restore(backup: string): Promise<void>;

  /** The services of each machine, in the order in which the manual upgrades them. */
  protected abstract services(): readonly Service[];

  protected abstract commandOf(service: Service, machine: Machine): readonly string[];

  get names(): readonly string[] {
    return namesOf(this.machines);
  }

  get voters(): readonly Machine[] {
    return this.machines.filter(({ site }) => site === this.votingSite);
  }

  get standbys(): readonly Machine[] {
    return this.machines.filter(({ site }) => site !== this.votingSite);
  }

  /** The units that applications connect to over NATS. */
  get brokers(): readonly Unit[] {
    return this.units.filter(({ service }) => service === "member" || service === "nats-server");
  }

  get natsUrls(): string[] {
    return this.machines.map(({ ip }) => `tls://${ip}:4222`);
  }

  addressOf(name: string): string {
    return `${this.machines.find((machine) => machine.name === name)!.ip}:2379`;
  }

  /** The logs stay in their files, which the drill keeps after a failure. */
  logs(): ReadonlyMap<string, string> {
    return new Map();
  }

  unitsOn(machines: readonly Machine[], service?: Service): Unit[] {
    return this.units.filter(
      (unit) => machines.includes(unit.machine) && unit.service === (service ?? unit.service),
    );
  }

  async bootstrap(): Promise<void> {
    await this.profile.allowSecrets(this.cluster, this.secretKinds, [this.secretGeneration]);
    this.profile.distributeSecrets(this.secretKinds, this.secretGeneration);
    this.boot(this.voters);
    await this.operator.enableUsers(this.voters[0]!.name);
    this.boot(this.standbys);
    await this.untilHealthy();
  }

  boot(machines: readonly Machine[]): void {
    for (const unit of this.unitsOn(machines)) unit.start();
  }

  async crash(machines: readonly Machine[]): Promise<void> {
    await Promise.all(this.unitsOn(machines).map((unit) => unit.kill()));
  }

  /** Crashes the machines, and empties their disks. */
  async destroy(machines: readonly Machine[]): Promise<void> {
    await this.crash(machines);
    for (const { disk } of machines) rmSync(disk, { recursive: true });
  }

  /** Stops the machines at the same time. Each stops its broker last, as the systemd units say. */
  async shutDown(machines: readonly Machine[]): Promise<void> {
    const stop = async (machine: Machine): Promise<void> => {
      const [broker] = this.unitsOn([machine], "nats-server");
      await Promise.all(this.unitsOn([machine]).flatMap((unit) => (unit === broker ? [] : unit.stop())));
      await broker?.stop();
    };
    await Promise.all(machines.map(stop));
  }

  async rollingRestart(units = this.units): Promise<void> {
    for (const unit of units) {
      await unit.stop();
      unit.start();
      await this.untilReady(unit);
    }
  }

  /**
   * Reloads the certificates in the brokers and in the operator's clients, which don't notice replaced files
   * by themselves.
   */
  reloadCertificates(): void {
    this.#reloadBrokers();
    this.operator[Symbol.dispose]();
    this.operator = new Operator(this, this.profile.certificateOf("client"));
  }

  /** Rotates the NATS secrets: it admits new ones, distributes them, and then revokes the old ones. */
  async rotateSecrets(): Promise<void> {
    const old = this.secretGeneration;
    this.secretGeneration += 1;
    const next = this.secretGeneration;
    await this.#admitSecrets([old, next]);
    this.profile.distributeSecrets(this.secretKinds, next);
    await this.#admitSecrets([next]);
  }

  leader(): Promise<Machine> {
    return this.operator.until("a leader", async () => {
      const client = this.operator.client(this.voters[0]!.name);
      const [{ leader }, { members }] = await Promise.all([client.status(), client.memberList()]);
      const leaderMember = members.find(({ ID }) => `${ID}` === `${leader}`);
      return this.machines.find(({ name }) => name === leaderMember?.name);
    });
  }

  /**
   * Waits until all members have their roles, all services are ready, and `doctor` says that a machine may be
   * lost.
   */
  async untilHealthy(): Promise<void> {
    await this.operator.untilConverged(namesOf(this.voters), namesOf(this.standbys));
    for (const unit of this.units) await this.untilReady(unit);
    await this.operator.untilDoctor(
      this.voters[0]!.name,
      "find full health",
      ({ exitCode, faultTolerance: reserve }) => exitCode === 0 && reserve === 1,
    );
  }

  /**
   * Runs a command once, against a machine's client address.
   *
   * @returns Its output.
   * @throws {Error} It has failed.
   */
  async command(machine: Machine, ...args: readonly string[]): Promise<string> {
    return checkedOutput(args, await this.operator.quorate(machine.name, ...args));
  }

  /** Like {@link command}, for a command that works on the machine's disk. */
  protected async commandOn({ host }: Machine, ...args: readonly string[]): Promise<string> {
    return checkedOutput(args, await host.run(...QUORATE, ...args));
  }

  async #admitSecrets(generations: readonly number[]): Promise<void> {
    const logOffsets = this.brokers.map(({ log }) => log.length);
    await this.profile.allowSecrets(this.cluster, this.secretKinds, generations);
    this.#reloadBrokers();
    const reloaded = /Reloaded server configuration|--nats-clients have changed/;
    await this.operator.until("the brokers to read their users again", () =>
      this.brokers.every(({ log }, index) => reloaded.test(log.slice(logOffsets[index]))),
    );
  }

  /** A member reloads its own broker by itself. */
  #reloadBrokers(): void {
    for (const unit of this.unitsOn(this.machines, "nats-server")) unit.signal("SIGHUP");
  }

  protected async untilReady(unit: Unit): Promise<void> {
    await this.operator.until(`${unit.name} to be ready`, () => unit.checkReady(), 250);
  }

  /** The start of a service's command line. */
  protected programOf(service: Service, { name, ip }: Machine): string[] {
    const node = ["env", ...TRACING, nodeExecutable, "--max-semi-space-size=8"];
    const health = `http://${ip}:${HEALTH_PORTS[service]}`;
    return service === "member"
      ? [
          ...node,
          serviceMain("quorate", this.build),
          "member",
          `--name=${name}`,
          `--listen-metrics-urls=${health}`,
        ]
      : [
          ...[...node, serviceMain(service, this.build), `--name=${name}`],
          ...[`--listen-metrics-urls=${health}`, `--cluster=${this.cluster}`],
        ];
  }
}

export function namesOf(machines: readonly Machine[]): string[] {
  return machines.map(({ name }) => name);
}

/**
 * Reads from a command's output after which revision writes may be lost. Returns `Infinity` if it announces
 * no loss.
 */
export function parseKeptRevision(output: string): number {
  const losses = output.matchAll(/^(?:May be lost|LOST): .*?after revision (\d+)/gm);
  return Math.min(...[...losses].map(([, revision]) => Number(revision)));
}

function checkedOutput(args: readonly string[], { exitCode, stdout, stderr }: ProcessResult): string {
  // The drill keeps the output of this process beside the logs.
  process.stdout.write(`${new Date().toISOString()} $ quorate ${args.join(" ")}\n${stdout}${stderr}`);
  if (exitCode !== 0) throw new Error(`\`quorate ${args.join(" ")}\` failed with ${exitCode}: ${stderr}`);
  return stdout;
}
