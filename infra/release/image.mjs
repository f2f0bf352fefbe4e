// The container images as files for `docker load`.
import { join } from "node:path";
import { root } from "../scripts/projects.mjs";
import { nameFor } from "./platforms.mjs";
import { run, tell } from "./run.mjs";
import { VERSION } from "./version.mjs";

export async function image(directory, platform) {
  const flags = ["--tag", `quorate:${VERSION}`, "--platform-files", JSON.stringify(platform)];
  await run(process.execPath, [join(root, "infra/images/build-images.mjs"), ...flags]);
  for (const [name, suffix] of Object.entries({ quorate: "image", "quorate/etcd": "as-etcd" })) {
    const path = join(directory, nameFor(platform, `quorate-${VERSION}-${suffix}`, ".tar.gz"));
    await run("sh", ["-c", `docker save "$0" | gzip > "$1"`, `${name}:${VERSION}`, path]);
    tell(path);
  }
}
