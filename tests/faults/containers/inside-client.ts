import { seededPrng } from "@quorate/base";

import { serializeHistory } from "../../consistency/checkers/history-file";
import { HistoryRecorder } from "../../consistency/checkers/history-recorder";
import { EMPTY_RUN } from "../../consistency/checkers/recorded-run";
import { NatsStoreClient, GrpcStoreClient } from "../../consistency/workloads/store-client";
import { RecordedLoad } from "../../consistency/workloads/recorded-load";
import { FailoverProxy } from "./failover-proxy";
import type { InsideSettings } from "./inside-settings";
import { machineMs } from "./machine-clock";

/**
 * Clients in a container inside the private network. The program runs until SIGTERM and then prints its
 * recorded calls. Their times are from a clock that all processes of this machine share.
 */
async function main(settings: InsideSettings): Promise<void> {
  const { gateways, brokerUrls, cluster, timeoutMs, seed, ...load } = settings;
  const recorder = new HistoryRecorder(machineMs);
  // Half of the clients start at the last gateway. A client without a response moves to the next gateway.
  const failover = (order: readonly string[]): FailoverProxy =>
    new FailoverProxy(order.map((address) => new GrpcStoreClient({ address, timeoutMs })));
  const stores = [
    failover(gateways),
    failover([...gateways].reverse()),
    await NatsStoreClient.connect({ url: brokerUrls.join(","), cluster, timeoutMs }),
  ];
  const running = await RecordedLoad.start(load, { recorder, prng: seededPrng(seed), stores });
  console.log("clients run");
  await new Promise((resolve) => process.once("SIGTERM", resolve));
  await running.abandon();
  process.stdout.write(
    serializeHistory({ ...EMPTY_RUN, title: "inside", operations: recorder.operations }),
    () => process.exit(0),
  );
}

void main(JSON.parse(process.argv[2] ?? "") as InsideSettings);
