import { parse } from "yaml";

import { MINIO, S3_CREDENTIALS, startObjectStorage } from "../harness/object-storage";
import { TcpLink } from "../harness/tcp-link";
import { connectToStore, inPod, untilStoreRuns } from "./control-plane";
import { QUORATE } from "./kubernetes";
import { ROUTER } from "./machine";
import { KUBEADM_MANUAL } from "./manual";
import { Scene } from "./scenario";
import { shell, until } from "./shell";

describe("two control planes with a witness", () => {
  const scene = new Scene();
  const { cluster, resources } = scene;

  async function untilProtected(): Promise<void> {
    await untilStoreRuns(cluster, `quorate/etcd:${QUORATE.imageTag}`);
    await until("a reserve", async () =>
      (await inPod(cluster.first, "quorate witness --data-dir /var/lib/etcd")).includes("either half"),
    );
  }

  scene.step("start and join", async () => {
    await cluster.boot(2);
    const port = Number(new URL(resources.use(await startObjectStorage(MINIO)).endpoint).port);
    resources.use(await TcpLink.open(port, { host: ROUTER, port }));
    const keys = `[default]\naws_access_key_id=${S3_CREDENTIALS.AWS_ACCESS_KEY_ID}\naws_secret_access_key=${S3_CREDENTIALS.AWS_SECRET_ACCESS_KEY}\n`;
    const path = KUBEADM_MANUAL.quote("/etc/kubernetes/pki/etcd/witness-credentials");
    for (const machine of cluster.machines) await machine.shell(`install -D -m 600 <(cat) ${path}`, keys);
    const address = `s3://backups/witness?endpoint=http://${ROUTER}:${port}`;
    await cluster.init({
      ...QUORATE,
      ...(parse(KUBEADM_MANUAL.quote("name: witness", { "s3://BUCKET/PREFIX": address })) as object),
    });
    connectToStore(scene);
    await scene.write();
    await cluster.join("control plane");
    await untilProtected();
  });

  for (const [at, which] of ["first", "second"].entries())
    scene.step(`serve while the ${which} has no power, and take it back`, async () => {
      const [lost, left] = [cluster.machines[at]!, cluster.machines[1 - at]!];
      await lost.powerOff();
      await scene.write();
      const kubectl = `kubectl --server https://${left.address}:6443 --request-timeout 10s`;
      await until("the API server that is left", () =>
        shell(
          `${kubectl} create configmap without-${which} --dry-run=client -o yaml | ${kubectl} apply -f -`,
        ),
      );
      await lost.powerOn();
      await untilProtected();
      expect(await shell("kubectl get configmaps -o name")).toContain(`without-${which}`);
    });
});
