import { randomBytes } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { saveSnapshot } from "../../../../harness/etcd-snapshot";
import { EtcdServer } from "../../../../harness/etcd-server";
import { MemberCluster } from "../../../../harness/member-cluster";
import { temporaryDirectory } from "../../../../harness/temporary-directory";
import { ControlPlane } from "../control-plane";
import { ControllerProbes } from "./controller-probes";
import { WIDGET_DEFINITION } from "./manifests";
import { NamespaceApi } from "./namespace-api";
import type { Encryption } from "./scenario";

const SERVER_FLAGS = [
  // Without the reconciler, the API server may advertise a loopback address.
  ...["--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none"],
  // On a busy machine, a seed may outlast the default interval. The undo reads the history.
  "--etcd-compaction-interval=0",
  "--delete-collection-workers=32",
];

/** Quick controllers shorten the test, and overtake an undo more easily. */
const CONTROLLER_FLAGS = ["--kube-api-qps=1000", "--kube-api-burst=2000", "--pvclaimbinder-sync-period=2s"];

/**
 * One member, or an unmodified etcd, with a control plane of Kubernetes. Several seeds share it, each with a
 * namespace of its own.
 */
export class Cluster implements AsyncDisposable {
  readonly probes: ControllerProbes;

  private constructor(
    private readonly owned: AsyncDisposableStack,
    private readonly plane: ControlPlane,
    /** The `host:port` of the store. */
    readonly address: string,
    /** Where the snapshots of etcd are saved. `undefined` for Quorate. */
    private readonly snapshots: string | undefined,
  ) {
    this.probes = new ControllerProbes(this.namespace("probes"));
  }

  static async start(encryption: Encryption, store: "Quorate" | "etcd" = "Quorate"): Promise<Cluster> {
    await using owned = new AsyncDisposableStack();
    const address =
      store === "etcd" ? owned.use(await EtcdServer.start(1)).address : await startMember(owned);
    const directory = owned.use(await temporaryDirectory("encryption"));
    const flags = [...SERVER_FLAGS, ...(await encryptionFlags(encryption, directory.path))];
    const plane = owned.use(
      await ControlPlane.start({ endpoints: [[`http://${address}`]], flags, hasControllers: false }),
    );
    // The garbage collector looks for new resources only twice a minute, so the definition comes before its
    // start.
    await plane.kubectl(0, ["create", "--filename", "-"], JSON.stringify(WIDGET_DEFINITION));
    await plane.kubectl(0, ["wait", "--for=condition=Established", "--timeout=50s", "crd", "--all"]);
    plane.startControllers(CONTROLLER_FLAGS);
    await ControllerProbes.install(new NamespaceApi(plane, "probes"));
    return new Cluster(owned.move(), plane, address, store === "etcd" ? directory.path : undefined);
  }

  /**
   * Returns the flags by which an undo will find a revision that has just been current. At etcd it saves a
   * snapshot for that.
   */
  async flagsOfPast(revision: number): Promise<string[]> {
    const asOf = ["--as-of", `${revision}`];
    if (this.snapshots === undefined) return asOf;
    return [
      ...asOf,
      "--from",
      await saveSnapshot(["--endpoints", this.address], join(this.snapshots, `${revision}.zip`)),
    ];
  }

  namespace(name: string): NamespaceApi {
    return new NamespaceApi(this.plane, name);
  }

  async withoutControllers<T>(work: () => Promise<T>): Promise<T> {
    await this.plane.stopControllers();
    try {
      return await work();
    } finally {
      this.plane.startControllers(CONTROLLER_FLAGS);
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.owned.disposeAsync();
  }
}

async function startMember(owned: AsyncDisposableStack): Promise<string> {
  const members = owned.use(await MemberCluster.plan({ members: 1 }));
  members.startInitialMembers();
  return members.planOf(await members.leader()).address;
}

async function encryptionFlags(encryption: Encryption, directory: string): Promise<string[]> {
  if (encryption === "nothing") return [];
  const providers = [{ aescbc: { keys: [{ name: "key1", secret: randomBytes(32).toString("base64") }] } }];
  const configuration = {
    apiVersion: "apiserver.config.k8s.io/v1",
    kind: "EncryptionConfiguration",
    resources: [{ resources: [encryption === "secrets" ? "secrets" : "*.*"], providers }],
  };
  const path = join(directory, "encryption.json");
  await writeFile(path, JSON.stringify(configuration));
  return [`--encryption-provider-config=${path}`];
}
