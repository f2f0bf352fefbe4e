import { getContainerRuntimeClient } from "testcontainers";

/** The label of everything that these tests create. Its value is the process id of the test run. */
const RUN_LABEL = "quorate.tests.containers";
/** Set it to keep containers, networks and volumes after a failure. The next run removes them. */
const KEEP_VARIABLE = "QUORATE_CONTAINERS_KEEP";
/** Set by the global setup, with the same value in all workers. */
const RUN_VARIABLE = "QUORATE_CONTAINERS_RUN";

// The image of testcontainers' cleanup service may be missing. The global teardown cleans up instead.
process.env["TESTCONTAINERS_RYUK_DISABLED"] = "true";

export type Docker = Awaited<ReturnType<typeof getContainerRuntimeClient>>["container"]["dockerode"];

export async function docker(): Promise<Docker> {
  return (await getContainerRuntimeClient()).container.dockerode;
}

/** Marks everything created from now on as belonging to this process. */
export function beginRun(): void {
  process.env[RUN_VARIABLE] = `${process.pid}`;
}

/** Selects the containers, networks and volumes of this run. */
export function runLabels(): Record<string, string> {
  return { "org.testcontainers": "true", [RUN_LABEL]: runId() };
}

/** Whether to keep the containers after this run. */
export function isToBeKept(): boolean {
  return process.env[KEEP_VARIABLE] === "yes";
}

/** Makes a name that no other run uses. */
export function runName(name: string): string {
  return `quorate-test-${runId()}-${name}`;
}

/** Removes everything that this run has created. */
export function removeOwn(): Promise<void> {
  return removeWhere((run) => run === runId());
}

/** Removes everything from runs that have ended. */
export function removeLeftovers(): Promise<void> {
  return removeWhere((run) => !isAlive(Number(run)));
}

async function removeWhere(isMeant: (run: string) => boolean): Promise<void> {
  const client = await docker();
  const filters = { label: [RUN_LABEL] };
  const isOurs = ({ Labels }: { readonly Labels?: Readonly<Record<string, string>> | undefined }): boolean =>
    isMeant(Labels?.[RUN_LABEL] ?? "");
  const containers = await client.listContainers({ all: true, filters });
  // One at a time: Docker 20 can miscount a network's endpoints if several leave at once, and then refuses to
  // remove the network.
  for (const { Id } of containers.filter(isOurs))
    await client.getContainer(Id).remove({ force: true, v: true });
  const networks = await client.listNetworks({ filters });
  for (const { Id } of networks.filter(isOurs)) await client.getNetwork(Id).remove();
  const { Volumes } = await client.listVolumes({ filters });
  for (const { Name } of (Volumes ?? []).filter(isOurs)) await client.getVolume(Name).remove({});
}

function runId(): string {
  return process.env[RUN_VARIABLE] ?? `${process.pid}`;
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}
