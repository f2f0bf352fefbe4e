/**
 * Waits until the controllers have nothing left to do in a namespace. Meanwhile it stands in for the kubelets
 * and a provisioner of volumes.
 */
import { eventually } from "../../../../harness/eventually";
import { CONTROLLERS_WAIT, type ControllerProbes } from "./controller-probes";
import { volumeFor } from "./manifests";
import type { NamespaceApi } from "./namespace-api";
import { ownersOf, type ApiObject, type Objects } from "./objects";
import { hasDestroyed } from "./verdict";

export type Snapshot = Awaited<ReturnType<NamespaceApi["read"]>>;

const RUNNING = { status: { phase: "Running", conditions: [{ type: "Ready", status: "True" }] } };

/**
 * @param expected After one of these objects is destroyed, the controllers may never finish. Then it is
 *   enough that nothing changes.
 * @returns A state in which each object is as its controller wants it, and which a round of probes hasn't
 *   changed.
 */
export function settle(
  api: NamespaceApi,
  probes: ControllerProbes,
  expected: readonly Objects[] = [],
): Promise<Snapshot> {
  return untilUnchanged(api, probes, async (objects) => {
    await Promise.all([...objects.values()].map((object) => serve(object, api)));
    return expected.some((some) => hasDestroyed(some, objects)) ? [] : unfinished(objects);
  });
}

/**
 * Lets the controllers do what they can with half an undo. They can't finish, for example while the namespace
 * is missing.
 */
export async function letControllersAct(api: NamespaceApi, probes: ControllerProbes): Promise<void> {
  await untilUnchanged(api, probes, () => Promise.resolve([]));
}

function untilUnchanged(
  api: NamespaceApi,
  probes: ControllerProbes,
  waitsFor: (objects: Objects) => Promise<readonly string[]>,
): Promise<Snapshot> {
  let earlier: ReadonlySet<string> = new Set();
  return eventually(`the controllers to settle in ${api.name}`, CONTROLLERS_WAIT, async () => {
    await probes.untilResponded();
    const snapshot = await api.read();
    const versions = versionsOf(snapshot.objects);
    const changed = [...versions, ...earlier].filter(
      (version) => versions.has(version) !== earlier.has(version),
    );
    earlier = versions;
    const open = [...(await waitsFor(snapshot.objects)), ...changed];
    if (open.length > 0) throw new Error(`Not settled: ${open.slice(0, 10).join(", ")}`);
    return snapshot;
  });
}

/** Leaves out events, because a controller that fails repeats them for ever. */
function versionsOf(objects: Objects): ReadonlySet<string> {
  const lasting = [...objects].filter(([, { kind }]) => kind !== "Event");
  return new Set(lasting.map(([key, { metadata }]) => `${key}@${metadata.resourceVersion}`));
}

async function serve(object: ApiObject, api: NamespaceApi): Promise<void> {
  const { kind, metadata, status } = object;
  if (status?.phase !== "Pending") return;
  if (kind === "Pod") await api.patch(kind, `${metadata.name}/status`, RUNNING);
  if (kind === "PersistentVolumeClaim") await api.create(volumeFor(object, api.name));
}

/** The keys of the objects on which a controller still has to act. */
function unfinished(objects: Objects): string[] {
  const uids = new Set([...objects.values()].map(({ metadata }) => metadata.uid));
  const isFinished = (object: ApiObject): boolean => {
    const { kind, metadata, spec, status } = object;
    if (metadata.deletionTimestamp !== undefined) return false;
    if (ownersOf(object).some(({ uid }) => !uids.has(uid))) return false;
    if (kind === "PersistentVolume")
      return status?.phase === (uids.has(spec!.claimRef!.uid) ? "Bound" : "Released");
    if (spec?.replicas === undefined) return status?.phase !== "Pending";
    const counts = [status?.replicas ?? 0, status?.readyReplicas ?? 0];
    return (
      status?.observedGeneration === metadata.generation && counts.every((count) => count === spec.replicas)
    );
  };
  return [...objects].filter(([, object]) => !isFinished(object)).map(([key]) => key);
}
