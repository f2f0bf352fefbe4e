import { join } from "node:path";

import { succeed } from "../../harness/child-process";
import { EtcdWatch } from "../../harness/etcd-watch";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { freePorts } from "../../harness/ports";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { describeWith, Scene, withinMs } from "./scenario";

const TRACE_ID = "4bf92f3577b34da6a3ce929d0e0e4736";
const patience = { withinMs, everyMs: 300 };

// otel-tui is a build of the OpenTelemetry Collector that shows what it receives in a terminal.
describeWith(["otel-tui", "tmux"], "the OpenTelemetry Collector", () => {
  it("gets one trace of a put, from the gateway to both followers and the watcher", async () => {
    await using directory = await temporaryDirectory("collector");
    await using scene = new Scene();
    const socket = ["-S", join(directory.path, "tmux")];
    const tmux = (...words: string[]): Promise<string> => succeed("tmux", [...socket, ...words]);
    const [http, grpc] = await freePorts(2);
    const viewer = [
      "otel-tui",
      "--host=127.0.0.1",
      `--http=${http}`,
      `--grpc=${grpc}`,
      "--disable-internal-metrics",
    ];
    const pid = await tmux("new-session", "-dP", "-F", "#{pane_pid}", "-x", "300", "-y", "80", ...viewer);
    // The collector would outlive tmux, because it takes SIGHUP as a reload. tmux ends with its only program.
    scene.owned.defer(() => void process.kill(parseInt(pid), "SIGKILL"));
    await eventually("the collector", patience, () => new HttpCaller(`127.0.0.1:${http}`).get("/"));
    const environment = {
      OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${http}`,
      OTEL_TRACES_SAMPLER: "parentbased_always_off",
      OTEL_BSP_SCHEDULE_DELAY: "100",
    };
    await scene.start({ members: 3, environment });
    await scene.lead("m2");
    const watch = scene.owned.adopt(new EtcdWatch(scene.address("m3")), (open) => open.close());
    watch.create({ key: Buffer.from("a") });
    await watch.untilCreated();
    await scene.put("a", "not sampled");
    await watch.untilResponses(2, withinMs);
    await new HttpCaller(scene.address()).post(
      "/v3/kv/put",
      { key: "YQ==" },
      { traceparent: `00-${TRACE_ID}-00f067aa0ba902b7-01` },
    );

    const expected = {
      "kv.put": 1,
      "raft-node propose": 1,
      replicate: 1,
      "raft-node follow": 2,
      fsync: 3,
      apply: 3,
    };
    await eventually("the whole trace", patience, async () => {
      // The timeline shows the spans that had come when it was opened.
      const screen = await tmux("capture-pane", "-p");
      await tmux("send-keys", screen.includes("Trace Timeline") ? "Escape" : "Enter");
      const names = screen.split("\n").map((line) => line.slice(0, 60));
      const countOf = (name: string): number => names.filter((line) => line.includes(name)).length;
      expect(screen).toContain(TRACE_ID);
      expect(screen).toContain("watch-fanout deliver");
      expect(Object.fromEntries(Object.keys(expected).map((name) => [name, countOf(name)]))).toEqual(
        expected,
      );
      return true;
    });
  }, 180_000);
});
