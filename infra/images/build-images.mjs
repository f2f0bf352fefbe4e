// Builds `quorate:local`, which holds all programs of Quorate, from the sources of this checkout. Also builds
// `quorate/etcd:local`, which replaces etcd's image.
//   node infra/images/build-images.mjs [--base IMAGE] [--broker IMAGE] [--tag NAME]
// Without --base and --broker no registry is needed: both are made of local files, as `quorate-base:local`
// and `quorate-nats:local`. The image gets the RocksDB that this checkout runs, because the gate of CI builds
// it and has no time to compile another.
import { cpSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { ownLibraries, ownPlatform } from "../release/platforms.mjs";
import { SHIPPED } from "../release/shipped-programs.mjs";
import { layOutBase, USER_ID } from "./base-files.mjs";
import { bundlePrograms } from "./bundle-programs.mjs";
import { ARCHITECTURES, docker, imageSize, importImage } from "./docker.mjs";

const here = dirname(fileURLToPath(import.meta.url));

const { values: options } = parseArgs({
  options: {
    base: { type: "string" },
    broker: { type: "string" },
    tag: { type: "string", default: "quorate:local" },
    // A release passes its `Platform`, as JSON.
    "platform-files": { type: "string" },
  },
});
const given = options["platform-files"] && JSON.parse(options["platform-files"]);
const arch = given?.arch ?? process.arch;
const PLATFORM_FLAG = `--platform=linux/${ARCHITECTURES[arch]}`;
const [BASE, BROKER] = ["base", "nats"].map(
  (name) => `quorate-${name}:${arch === process.arch ? "local" : arch}`,
);

// All files of an image are readable by everybody, whatever the umask here.
process.umask(0o022);
const directory = mkdtempSync(join(tmpdir(), "quorate-images-"));
try {
  docker(["version", "--format", "{{.Server.Version}}"]);
  if (options.base === undefined) await makeBase(join(directory, "base"));
  if (options.broker === undefined) await makeBroker(join(directory, "broker"));
  await buildImage(join(directory, "context"));
  buildEtcdImage();
} catch (error) {
  console.error(error.message);
  process.exitCode = 1;
} finally {
  rmSync(directory, { recursive: true, force: true });
}

/** Node, and a shell, which ends a member's broker together with the member. */
async function makeBase(root) {
  mkdirSync(root);
  const { node, shell, engine, natsServer, system } = given ?? (await ownPlatform());
  layOutBase(root, { "/usr/local/bin/node": node, "/bin/sh": shell }, [engine, natsServer], system);
  const path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
  tell(BASE, await importImage(BASE, root, [`ENV PATH=${path}`, 'CMD ["node"]'], ARCHITECTURES[arch]));
}

/** Has the layout of the public image of that name, so that it can replace it. */
async function makeBroker(root) {
  mkdirSync(root);
  const { natsServer, system } = given ?? (await ownPlatform());
  layOutBase(root, { "/nats-server": natsServer }, [], system);
  const changes = [`USER ${USER_ID}`, "EXPOSE 4222 6222 8222", 'ENTRYPOINT ["/nats-server"]'];
  tell(BROKER, await importImage(BROKER, root, changes, ARCHITECTURES[arch]));
}

async function buildImage(context) {
  mkdirSync(context);
  await bundlePrograms(context, given ?? ownLibraries());
  cpSync(join(here, "Dockerfile"), join(context, "Dockerfile"));
  const args = { BASE: options.base ?? BASE, BROKER: options.broker ?? BROKER };
  docker([
    "build",
    PLATFORM_FLAG,
    "--target=bundled",
    ...Object.entries(args).map(([name, value]) => `--build-arg=${name}=${value}`),
    ...(options.base === undefined ? [`--label=quorate.node=${SHIPPED.node}`] : []),
    ...(options.broker === undefined ? [`--label=quorate.nats-server=${SHIPPED["nats-server"]}`] : []),
    `--tag=${options.tag}`,
    resolve(context),
  ]);
  tell(options.tag, true);
}

/** `--tag NAME:TAG` becomes `NAME/etcd:TAG`, the form that kubeadm expects. */
function buildEtcdImage() {
  const tag = options.tag.replace(/(:[^:/]+)?$/, "/etcd$1");
  const file = join(here, "etcd.Dockerfile");
  docker([
    "build",
    PLATFORM_FLAG,
    `--file=${file}`,
    `--build-arg=QUORATE=${options.tag}`,
    `--tag=${tag}`,
    here,
  ]);
  tell(tag, true);
}

function tell(tag, isNew) {
  const megabytes = (imageSize(tag) / 1e6).toFixed(0);
  console.log(`${tag}: ${megabytes} MB${isNew ? "" : ", as it was"}`);
}
