import { seededPrng, utf8, VirtualTime } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import { NO_TRACER, SILENT_LOGGER } from "@quorate/telemetry";
import { newTokenProvider } from "@quorate/tokens";
import { InstanceChoice } from "@quorate/transport";
import type { SourceId } from "@quorate/watch";
import { Subjects } from "@quorate/wire";
import { MemoryNetwork } from "../../../libs/transport/testing/memory-network";
import { Fanout } from "./fanout";

const subjects = new Subjects(parseClusterName("c1"));

it.each([
  ["a gateway", subjects.watchOpen],
  ["an application", subjects.api("watch", "create")],
])("%s opens a stream at the fan-out that has answered, and not in the queue group", async (_, group) => {
  const time = new VirtualTime();
  const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
  const fanout = new Fanout(
    {
      cluster: "c1",
      source: 7n as SourceId,
      windowBytesMax: 1000,
      streamsMax: 10,
      historyChunkBytes: 1000,
      eventSubjects: false,
    },
    {
      transport: network.connect("fanout"),
      feedTransport: network.connect("fanout"),
      subjects,
      clock: time,
      scheduler: time,
      logger: SILENT_LOGGER,
      tracer: NO_TRACER,
      tokens: newTokenProvider({ authToken: "simple", tokenTtlMs: 1000 }, { now: () => time.now() }),
    },
  );
  await fanout.start();
  const transport = network.connect("client");
  const requests = jest.spyOn(transport, "request");
  const [open, responded] = [utf8("open"), jest.fn()];

  new InstanceChoice({}, transport, time).request(group, open, { timeoutMs: 2000 }, responded);
  time.advance(1000);

  const sentTo = requests.mock.calls.filter(([, payload]) => payload === open).map(([subject]) => subject);
  expect(sentTo).toEqual([expect.not.stringMatching(`^${group}$`)]);
  expect(responded).toHaveBeenCalledWith(expect.objectContaining({ kind: "answer" }));
  await fanout.stop();
});
