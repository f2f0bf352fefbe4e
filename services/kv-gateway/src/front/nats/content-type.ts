import { headerOf, type Headers } from "@quorate/transport";

/** The encoding of a request and of its answer. In "text-json" bytes are text, in "json" they are base64 as in etcd. */
export type ContentType = "protobuf" | "json" | "text-json";

const CONTENT_TYPES: Readonly<Record<string, ContentType>> = {
  "application/json": "json",
  "text/json": "text-json",
  "application/protobuf": "protobuf",
  "application/x-protobuf": "protobuf",
};

/** The supported types, for error texts. */
export const CONTENT_TYPE_NAMES = Object.keys(CONTENT_TYPES).join(", ");

/** Returns the type in the headers. The default is protobuf; `undefined`: the type is not supported. */
export function contentTypeOf(headers: Headers | undefined): ContentType | undefined {
  const value = headerOf(headers, "content-type");
  if (value === undefined) return "protobuf";
  return CONTENT_TYPES[value.split(";", 1)[0]!.trim().toLowerCase()];
}
