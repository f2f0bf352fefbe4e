import { freeze } from "@quorate/testing";
import { GenericContainer, type StartedTestContainer, type WaitStrategy } from "testcontainers";

import { isRunning } from "../../harness/child-process";
import type { ClusterNetworks } from "./cluster-networks";
import { docker, runLabels } from "./docker-objects";

export interface ContainerPlan {
  /** Its host name in the private network. */
  readonly name: string;
  readonly image: string;
  readonly command: readonly string[];
  /** Port inside, port on this machine. Both stay the same after a restart. */
  readonly ports?: readonly (readonly [inside: number, outside: number])[];
  /** Whether /data is a volume that outlives the container. */
  readonly keepsData?: boolean;
  /** Files to copy into the container: from, to. */
  readonly files?: readonly (readonly [source: string, target: string])[];
  /** Directories that it may read, and whose changes it sees: from, to. */
  readonly directories?: readonly (readonly [source: string, target: string])[];
  readonly environment?: Readonly<Record<string, string>>;
  /** Its host name, if that is not `name`. */
  readonly host?: string;
  /**
   * As the compose files and the chart run it: without privileges, on a read-only file system, and started
   * again if it ends.
   */
  readonly isDeployed?: boolean;
}

const STOP_SECONDS = 20;
const DEPLOYED = {
  RestartPolicy: { Name: "unless-stopped" },
  ReadonlyRootfs: true,
  Tmpfs: { "/tmp": "" },
  CapDrop: ["ALL"],
  SecurityOpt: ["no-new-privileges:true"],
};

/**
 * A container of a cluster. Faults may overlap, so a call that doesn't fit the container's state does
 * nothing.
 */
export class ClusterContainer {
  #started: StartedTestContainer | undefined;
  #earlierLogs = "";
  #frozen: number[] = [];
  #isCutOff = false;

  constructor(
    private plan: ContainerPlan,
    private readonly networks: ClusterNetworks,
  ) {}

  get name(): string {
    return this.plan.name;
  }

  get image(): string {
    return this.plan.image;
  }

  get command(): readonly string[] {
    return this.plan.command;
  }

  /** Creates and starts the container. It may not serve yet. */
  async create(): Promise<void> {
    const { name, image, command, ports = [], keepsData = false, files = [] } = this.plan;
    const { directories = [], environment = {}, host = name, isDeployed = false } = this.plan;
    const networks = this.networks;
    const container = new (class extends GenericContainer {
      // Connected before the start, so that the process finds the others at its first attempt.
      protected override containerCreated = (id: string): Promise<void> => networks.connect(id, host);

      /**
       * Docker's health check is off: it would start a program every few seconds in many containers, and no
       * test reads the result.
       */
      withoutHealthCheck(): this {
        this.createOpts.Healthcheck = { Test: ["NONE"] };
        return this;
      }

      withHost(config: object): this {
        Object.assign(this.hostConfig, config);
        return this;
      }
    })(image)
      .withoutHealthCheck()
      .withHost(isDeployed ? DEPLOYED : {})
      .withEnvironment(environment)
      .withCommand([...command])
      .withNetworkMode(networks.clientsName)
      .withExposedPorts(...ports.map(([inside, host]) => ({ container: inside, host })))
      .withLabels(runLabels())
      .withName(networks.nameOf(name))
      .withWaitStrategy(new NoWait())
      .withCopyFilesToContainer(files.map(([source, target]) => ({ source, target, mode: 0o644 })))
      .withBindMounts([
        ...(keepsData ? [{ source: await this.#volume(), target: "/data" }] : []),
        ...directories.map(([source, target]) => ({ source, target, mode: "ro" as const })),
      ]);
    this.#started = await container.start();
    this.#isCutOff = false;
  }

  /** Ends the container at once, like a host that loses power. */
  kill(): Promise<void> {
    return this.#unless(
      ({ Running }) => !Running,
      (container) => container.kill(),
    );
  }

  /**
   * Sends SIGTERM and waits.
   *
   * @returns The exit code.
   */
  async stop(): Promise<number> {
    await this.#unless(
      ({ Running }) => !Running,
      (container) => container.stop({ t: STOP_SECONDS }),
    );
    return (await this.#state()).ExitCode;
  }

  start(): Promise<void> {
    return this.#unless(
      ({ Running }) => Running,
      (container) => container.start(),
    );
  }

  /**
   * Stops the processes by signals. On a busy machine with cgroup v1, `docker pause` gives up before all
   * threads have stopped.
   */
  async pause(): Promise<void> {
    if (!(await this.#state()).Running) return;
    const container = (await docker()).getContainer(this.#id);
    const { Processes } = (await container.top({ ps_args: "-eo pid" })) as { Processes: [string][] };
    this.#frozen = Processes.map(([pid]) => Number(pid));
    for (const pid of this.#frozen) freeze(pid);
  }

  resume(): Promise<void> {
    for (const pid of this.#frozen.splice(0).filter(isRunning)) process.kill(pid, "SIGCONT");
    return Promise.resolve();
  }

  async cutOff(): Promise<void> {
    if (this.#isCutOff) return;
    await this.networks.disconnect(this.#id);
    this.#isCutOff = true;
  }

  /** Connects it under its name. Its address may change. */
  async rejoin(): Promise<void> {
    if (!this.#isCutOff) return;
    await this.networks.connect(this.#id, this.plan.host ?? this.name);
    this.#isCutOff = false;
  }

  /** Stops the container and replaces it by a new one with the same name, ports and data. */
  async replace(changes: Partial<Pick<ContainerPlan, "image" | "command">>): Promise<void> {
    await this.stop();
    await this.remove();
    this.plan = { ...this.plan, ...changes };
    await this.create();
  }

  /** Deletes the volume of a removed container. */
  async wipe(): Promise<void> {
    await (await docker()).getVolume(this.networks.nameOf(this.name)).remove({});
  }

  async remove(): Promise<void> {
    if (this.#started === undefined) return;
    this.#earlierLogs = await this.logs();
    const container = (await docker()).getContainer(this.#id);
    this.#started = undefined;
    await container.remove({ force: true });
  }

  /** All output, also from containers that this one has replaced. */
  async logs(): Promise<string> {
    if (this.#started === undefined) return this.#earlierLogs;
    const printed = await (await docker()).getContainer(this.#id).logs({ stdout: true, stderr: true });
    return this.#earlierLogs + textOfFrames(printed);
  }

  /** The path of one of its files on this machine while the container runs. */
  async pathOf(file: string): Promise<string> {
    return `/proc/${await this.pid()}/root${file}`;
  }

  /** Its address in the private network. */
  async address(): Promise<string> {
    const { NetworkSettings } = await (await docker()).getContainer(this.#id).inspect();
    return NetworkSettings.Networks[this.networks.privateName]?.IPAddress ?? "";
  }

  /** The process id of its first process on this machine. */
  async pid(): Promise<number> {
    return (await this.#state()).Pid;
  }

  async exitCode(): Promise<number | undefined> {
    const { Running, ExitCode } = await this.#state();
    return Running ? undefined : ExitCode;
  }

  get #id(): string {
    if (this.#started === undefined) throw new Error(`There is no container ${this.name}`);
    return this.#started.getId();
  }

  async #state(): Promise<{
    readonly Running: boolean;
    readonly ExitCode: number;
    readonly Pid: number;
  }> {
    return (await (await docker()).getContainer(this.#id).inspect()).State;
  }

  async #unless(
    isSo: (state: { readonly Running: boolean }) => boolean,
    act: (container: ReturnType<Awaited<ReturnType<typeof docker>>["getContainer"]>) => Promise<unknown>,
  ): Promise<void> {
    if (isSo(await this.#state())) return;
    await act((await docker()).getContainer(this.#id));
  }

  async #volume(): Promise<string> {
    const name = this.networks.nameOf(this.name);
    await (await docker()).createVolume({ Name: name, Labels: runLabels() });
    return name;
  }
}

/** A started container is enough here: tests ask the cluster whether it serves. */
class NoWait implements WaitStrategy {
  async waitUntilReady(): Promise<void> {
    // There is nothing to wait for.
  }

  withStartupTimeout(): this {
    return this;
  }

  isStartupTimeoutSet(): boolean {
    return false;
  }

  getStartupTimeout(): number {
    return 0;
  }
}

/**
 * Reads a container's output from Docker's frames: a header of eight bytes, whose last four are the length.
 */
function textOfFrames(bytes: Buffer): string {
  const parts: Buffer[] = [];
  for (let at = 0; at + 8 <= bytes.length;) {
    const end = at + 8 + bytes.readUInt32BE(at + 4);
    parts.push(bytes.subarray(at + 8, end));
    at = end;
  }
  return Buffer.concat(parts).toString();
}
