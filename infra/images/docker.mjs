import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { createReadStream, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";

/** Docker's and Debian's names, by Node's. */
export const ARCHITECTURES = { x64: "amd64", arm64: "arm64" };
/** Label of an imported image: the hash of its files, so that the same files are not imported again. */
const CONTENT_LABEL = "quorate.content";

/**
 * Makes an image of a directory. All files belong to root.
 *
 * @param changes Instructions of a Dockerfile, such as `CMD ["node"]`.
 * @returns False if the image existed already.
 */
export async function importImage(tag, directory, changes, architecture = ARCHITECTURES[process.arch]) {
  const temporary = mkdtempSync(join(tmpdir(), "quorate-image-"));
  try {
    const archive = join(temporary, "root.tar");
    // The same files make the same archive.
    const reproducible = ["--sort=name", "--mtime=@0", "--numeric-owner", "--owner=0", "--group=0"];
    run("tar", [...reproducible, "-C", directory, "-cf", archive, "."]);
    const hash = createHash("sha256");
    await pipeline(createReadStream(archive), hash, { end: false });
    const layer = `sha256:${hash.digest("hex")}`;
    const content = createHash("sha256")
      .update([layer, architecture, ...changes].join("\n"))
      .digest("hex");
    if (labelOf(tag) === content) return false;
    // Before version 23, `docker import` gives every image the architecture of the machine.
    const bare = `${tag}-files`;
    const files = {
      "config.json": {
        architecture,
        os: "linux",
        config: {},
        history: [{}],
        rootfs: { type: "layers", diff_ids: [layer] },
      },
      "manifest.json": [{ Config: "config.json", RepoTags: [bare], Layers: ["root.tar"] }],
    };
    for (const [name, value] of Object.entries(files))
      writeFileSync(join(temporary, name), JSON.stringify(value));
    run("sh", ["-c", 'tar -C "$0" -c root.tar config.json manifest.json | docker load', temporary]);
    const lines = [`FROM ${bare}`, ...changes, `LABEL ${CONTENT_LABEL}=${content}`];
    run("docker", ["build", `--platform=linux/${architecture}`, `--tag=${tag}`, "-"], lines.join("\n"));
    return true;
  } finally {
    rmSync(temporary, { recursive: true, force: true });
  }
}

/** @throws {Error} with docker's output. */
export function docker(args) {
  return run("docker", args);
}

/** In bytes, unpacked. */
export function imageSize(tag) {
  return Number(docker(["image", "inspect", "--format", "{{.Size}}", tag]));
}

function labelOf(tag) {
  const format = `{{index .Config.Labels "${CONTENT_LABEL}"}}`;
  const { stdout } = spawnSync("docker", ["image", "inspect", "--format", format, tag], { encoding: "utf8" });
  return stdout?.trim();
}

function run(command, args, input) {
  const { status, stdout, stderr, error } = spawnSync(command, args, { encoding: "utf8", input });
  if (error !== undefined) throw new Error(`Cannot run ${command}: ${error.message}`, { cause: error });
  if (status !== 0)
    throw new Error(`${command} ${args[0]} failed (exit code ${status}):\n${stdout}${stderr}`);
  return stdout.trim();
}
