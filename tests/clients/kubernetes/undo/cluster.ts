import { randomBytes } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { MemberCluster } from "../../../harness/member-cluster";
import { temporaryFolder } from "../../../harness/temporary-folder";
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

/** One member with a control plane of Kubernetes. Several seeds share it, each with a namespace of its own. */
export class Cluster implements AsyncDisposable {
  readonly probes: ControllerProbes;

  private constructor(
    private readonly owned: AsyncDisposableStack,
    private readonly plane: ControlPlane,
    /** The `host:port` of the member. */
    readonly address: string,
  ) {
    this.probes = new ControllerProbes(this.namespace("probes"));
  }

  static async start(encryption: Encryption): Promise<Cluster> {
    await using owned = new AsyncDisposableStack();
    const members = owned.use(await MemberCluster.plan({ members: 1 }));
    members.startFounders();
    const { address } = members.planOf(await members.leader());
    const folder = owned.use(await temporaryFolder("encryption"));
    const flags = [...SERVER_FLAGS, ...(await encryptionFlags(encryption, folder.path))];
    const plane = owned.use(
      await ControlPlane.start({ endpoints: [[`http://${address}`]], flags, hasControllers: false }),
    );
    // The garbage collector looks for new resources only twice a minute, so the definition comes before its start.
    await plane.kubectl(0, ["create", "--filename", "-"], JSON.stringify(WIDGET_DEFINITION));
    await plane.kubectl(0, ["wait", "--for=condition=Established", "--timeout=50s", "crd", "--all"]);
    plane.startControllers(CONTROLLER_FLAGS);
    await ControllerProbes.install(new NamespaceApi(plane, "probes"));
    return new Cluster(owned.move(), plane, address);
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
