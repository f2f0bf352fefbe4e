// Connects with each set of options, and prints the outcomes:   connect.mjs '{ "NAME": OPTIONS, ... }'
import { QuorateClient } from "@quorate/client";

const outcomes = Object.entries(JSON.parse(process.argv[2])).map(async ([name, options]) => {
  try {
    const client = await QuorateClient.connect({ ...options, cluster: "test", checkCluster: false });
    await client.close();
    return [name, "connected"];
  } catch (error) {
    return [name, error.message];
  }
});
console.log(JSON.stringify(Object.fromEntries(await Promise.all(outcomes))));
// The socket of an attempt that has failed may stay open until the broker's TLS timeout.
process.exit();
