import { parseHexId } from "@quorate/base";
import { runStateless, serveOneCluster } from "@quorate/service";
import { startFollowingHome } from "./follow-home";
import { parseGatewayOptions } from "./options";

runStateless("quorate-kv-gateway", parseGatewayOptions, (options, environment) => {
  const homeMember = options.homeMember === "" ? undefined : parseHexId(options.homeMember);
  return serveOneCluster({ homeMember }, environment, (binding) =>
    startFollowingHome(options, { ...environment, binding }),
  );
});
