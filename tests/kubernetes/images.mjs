// Makes all images that the nodes need from the programs of this machine, and saves them in a directory.   node images.mjs Directory
import { execFileSync } from "node:child_process";
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { layOutBase } from "../../infra/images/base-files.mjs";
import { docker, importImage } from "../../infra/images/docker.mjs";
import { findLocalProgram } from "../../infra/images/local-programs.mjs";

const [directory] = process.argv.slice(2);
/** Kubernetes' programs need the loader, although `ldd` calls them static. */
const LOADER = "/lib64/ld-linux-x86-64.so.2";

execFileSync(process.execPath, [
  join(import.meta.dirname, "../../infra/images/build-images.mjs"),
  "--tag=quorate:nodes",
]);
await imageOf("kubernetes", ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "etcd"], []);
// Before an upgrade, kubeadm runs this image with -v, and waits for its end.
const pause = ["sh", "-c", '[ "$0" = -v ] || exec catatonit -P'];
await imageOf("pause", ["sh", "catatonit"], [`ENTRYPOINT ${JSON.stringify(pause)}`]);
const tags = ["quorate", "quorate/etcd", "quorate/kubernetes", "quorate/pause"].map(
  (name) => `${name}:nodes`,
);
docker(["save", "--output", join(directory, "images.tar"), ...tags]);

async function imageOf(name, programs, changes) {
  const root = join(directory, name);
  mkdirSync(root);
  const paths = programs.map((program) => [`/usr/local/bin/${program}`, findLocalProgram(program)]);
  layOutBase(root, { ...Object.fromEntries(paths), [LOADER]: LOADER });
  await importImage(`quorate/${name}:nodes`, root, ["ENV PATH=/usr/local/bin", ...changes]);
  rmSync(root, { recursive: true });
}
