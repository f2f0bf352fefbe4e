import { existsSync, readdirSync, readFileSync, symlinkSync } from "node:fs";
import { basename, join } from "node:path";

import { isRequired, whatIsMissing } from "../../faults/containers/docker-access";
import { run } from "../../harness/child-process";
import { nodeExecutable, repositoryRoot } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { WITHIN_MS } from "./installed-member";
import { install } from "./local-member";
import { BUILD_MS, releaseFile } from "./release-files";
import { unpackImage } from "./unpack-image";

const hasImages = whatIsMissing() === undefined || isRequired();

jest.setTimeout(BUILD_MS + WITHIN_MS);

// Goal: no file of a release has the prebuilt RocksDB, with its assertions and its code under the LGPL.
// Method: the files are unpacked and searched. The other specs here show that they run.
describe("a release has only the portable RocksDB", () => {
  it("in its archive", () =>
    expectOnlyPortable(/linux-x64\.tar\.gz$/, (file, root) => install(["tar", "-xzf", file, "-C", root])));

  (existsSync("/usr/bin/dpkg-shlibdeps") ? it : it.skip)("in its Debian package", () =>
    expectOnlyPortable(/amd64\.deb$/, (file, root) => install(["dpkg-deb", "--extract", file, root])),
  );

  (hasImages ? it : it.skip).each([/image\.tar\.gz$/, /as-etcd\.tar\.gz$/])("in its image %s", (pattern) =>
    expectOnlyPortable(pattern, unpackImage),
  );

  it("or leaves these files out if it can't compile it", async () => {
    await using directory = await temporaryDirectory("no-compiler");
    symlinkSync("/bin/false", join(directory.path, "aarch64-linux-gnu-g++"));
    const script = join(repositoryRoot, "infra/release/build-release.mjs");
    const { exitCode, stderr } = await run(
      nodeExecutable,
      [script, "--only=archive", "--folder", directory.path],
      {
        timeoutMs: WITHIN_MS,
        environment: {
          XDG_CACHE_HOME: join(directory.path, "cache"),
          CXX: "false",
          PATH: `${directory.path}:${process.env["PATH"]}`,
        },
      },
    );
    expect(stderr).toMatch(/^Cannot make the archive.* for x64\..*apt install g\+\+/m);
    expect(readdirSync(directory.path).filter((name) => name.endsWith(".tar.gz"))).toEqual([]);
    expect(exitCode).toBe(1);
  });
});

async function expectOnlyPortable(
  pattern: RegExp,
  unpack: (file: string, root: string) => Promise<unknown>,
): Promise<void> {
  await using root = await temporaryDirectory("unpacked");
  await unpack(await releaseFile(pattern), root.path);
  const find = async (...tests: string[]): Promise<string[]> =>
    (await install(["find", root.path, ...tests])).trim().split("\n");

  const engines = await find("-name", "*rocksdb*.node", "-o", "-name", "prebuilds*");
  expect(engines.map((path) => basename(path))).toEqual(["rocksdb-x64.node"]);
  // A name proves little. Only the prebuilt file calls the C library's function for failed assertions.
  expect(readFileSync(engines[0]!).includes("__assert_fail")).toBe(false);
  for (const licences of await find("-name", "THIRD-PARTY-LICENSES.txt"))
    expect(readFileSync(licences, "utf8").match(/libiberty|liburing|glog/g)).toBeNull();
}
