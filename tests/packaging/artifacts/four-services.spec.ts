import { randomInt } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { succeed } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { nodeExecutable, repositoryRoot } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { describeWith } from "../../e2e/inspection/scenario";
import { WITHIN_MS } from "./installed-member";
import { install } from "./local-member";
import { runExamples } from "./page-examples";
import { BUILD_MS, releaseFile } from "./release-files";

const STEP_MS = 180_000;
const patience = { withinMs: 60_000, everyMs: 500 };

/** Each installs a package below a directory that stands for the root. */
const PACKAGES: Readonly<Record<string, (root: string) => Promise<unknown>>> = {
  npm: async (root) => {
    const flags = ["--global", `--prefix=${root}/usr`, "--no-audit", "--no-fund", "--prefer-offline"];
    return install(["npm", "install", ...flags, await releaseFile(/^quorate-[\d.]+\.tgz$/)], root);
  },
  Debian: async (root) => install(["dpkg-deb", "--extract", await releaseFile(/amd64\.deb$/), root]),
};

// Goal: the page leads a new user to the four services, none of them single, and to a backup and a trace.
// Method: its commands run as written, with the real collector that it names. They get a loopback address of
// their own. The npm package uses the system's nats-server.
describeWith(["otel-tui", "tmux", "dpkg-deb"], "docs/start/four-services.md", () => {
  it.each(Object.entries(PACKAGES))(
    "works with the %s package",
    async (_name, installIn) => {
      await using root = await temporaryDirectory("four-services");
      await using owned = new AsyncDisposableStack();
      await installIn(root.path);
      const host = `127.${randomInt(1, 255)}.${randomInt(1, 255)}.1`;
      const page = readFileSync(join(repositoryRoot, "docs/start/four-services.md"), "utf8")
        .replaceAll("127.0.0.1", host)
        .replace(
          "$PATH:/usr/lib/quorate",
          `${root.path}/usr/bin:/usr/local/bin:/usr/bin:${root.path}/usr/lib/quorate`,
        );
      const tmux = (...words: string[]): Promise<string> =>
        succeed("tmux", ["-S", join(root.path, "tmux"), ...words]);
      const collector = /^otel-tui .*/m.exec(page)![0].split(" ");
      const pid = await tmux(
        "new-session",
        "-dP",
        "-F",
        "#{pane_pid}",
        "-x",
        "300",
        "-y",
        "150",
        ...collector,
      );
      owned.defer(() => void process.kill(parseInt(pid), "SIGKILL"));
      await eventually("the collector", patience, () => new HttpCaller(`${host}:4318`).get("/"));
      const untilShown = (texts: readonly string[]): Promise<unknown> =>
        eventually(`the collector to show ${texts.join(", ")}`, patience, async () => {
          const screen = await tmux("capture-pane", "-p");
          for (const text of texts) expect(screen).toContain(text);
          return true;
        });

      await runExamples(page, { directory: root.path, node: nodeExecutable, stepMs: STEP_MS });

      for (const name of ["n1", "n2", "n3", "g1", "g2", "f1", "f2", "a1", "a2"])
        expect(readFileSync(join(root.path, `four-services/${name}.log`), "utf8")).toContain('"stopping"');
      for (const name of ["b1", "b2", "b3"])
        expect(readFileSync(join(root.path, `four-services/${name}.log`), "utf8")).not.toContain("Violation");
      await untilShown(
        ["raft-node", "kv-gateway", "watch-fanout", "backup-agent"].map((name) => `quorate-${name}`),
      );
      await tmux("send-keys", "/", "deliver", "Enter", "Enter");
      await untilShown(["Trace Timeline", "quorate-kv-gateway", "fsync", "apply", "deliver"]);
    },
    BUILD_MS + WITHIN_MS,
  );
});
