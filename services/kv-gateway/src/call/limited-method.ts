import { tooLargeText } from "@quorate/grpc";
import type { ApiMethod } from "./api-method";
import { definite } from "./request-failure";

/**
 * Refuses the requests that are too large for gRPC. etcd's JSON gateway calls its own gRPC server, so it has the same limit. Here the
 * limit also keeps requests to members below the broker's largest message.
 */
export function limited(method: ApiMethod, messageBytesMax: number): ApiMethod {
  return (request, context, reply) => {
    const { length } = request;
    if (length <= messageBytesMax) return method(request, context, reply);
    const text = tooLargeText(length, messageBytesMax);
    return void reply({ kind: "failed", failure: definite("message-too-large", text) });
  };
}
