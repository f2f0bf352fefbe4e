import type { AnyNestedObject, IMethod, INamespace, IService, IType } from "protobufjs/light";
import { etcdserverpb, grpc, quorate, v3electionpb, v3lockpb } from "../encoding/messages";

// The functions of this file look up services and messages in the protos.
// Every gateway calls them at its start.
// They read the plain JSON description of the protos, because reflection would take a megabyte.

// `require` and not `import`: the file lies outside of `src`, and bundlers inline it either way.
// eslint-disable-next-line @typescript-eslint/no-require-imports
const protoDescriptor = require("../../gen/protocol.json") as INamespace;

/** A method of a service in the protos. Messages are given by their full names. */
export interface RpcSchema {
  readonly request: string;
  readonly response: string;
  readonly requestStream: boolean;
  readonly responseStream: boolean;
}

/**
 * Returns the request and response types of a method.
 *
 * @param name For example `etcdserverpb.KV/Range`, as in the path of a gRPC call. Must come from a route, not
 *   from a client.
 * @throws {Error} There is no such service or method.
 */
export function rpcSchemaOf(name: string): RpcSchema {
  const [service = "", method = ""] = name.split("/");
  const serviceDeclaration = findDeclaration(service);
  const rpc =
    serviceDeclaration !== undefined && isService(serviceDeclaration)
      ? serviceDeclaration.methods[method]
      : undefined;
  if (rpc === undefined) throw new Error(`no such method: ${name}`);
  return {
    request: resolveTypeName(rpc.requestType, service)!,
    response: resolveTypeName(rpc.responseType, service)!,
    requestStream: rpc.requestStream === true,
    responseStream: rpc.responseStream === true,
  };
}

/**
 * Returns the field names of the given message types and of all message types nested in them. The result is
 * keyed by message name, without the package.
 *
 * @param types Full names: `etcdserverpb.RangeRequest`.
 */
export function fieldsByMessage(types: readonly string[]): Readonly<Record<string, readonly string[]>> {
  const fieldsByName: Record<string, readonly string[]> = {};
  const addMessageFields = (fullName: string | undefined): void => {
    if (fullName === undefined) return;
    const name = fullName.slice(fullName.lastIndexOf(".") + 1);
    const { fields } = findDeclaration(fullName) as Partial<IType>;
    if (fields === undefined || fieldsByName[name] !== undefined) return;
    fieldsByName[name] = Object.keys(fields);
    for (const { type } of Object.values(fields)) addMessageFields(resolveTypeName(type, fullName));
  };
  types.forEach(addMessageFields);
  return fieldsByName;
}

/**
 * True if the first field of this message is etcd's `ResponseHeader`.
 *
 * @param fullName From {@link rpcSchemaOf}.
 */
export function beginsWithHeader(fullName: string): boolean {
  return Object.values((findDeclaration(fullName) as IType).fields).some(
    ({ id, type }) => id === 1 && resolveTypeName(type, fullName) === "etcdserverpb.ResponseHeader",
  );
}

/** A generated class of messages. */
export interface MessageClass {
  decode(bytes: Uint8Array): Readonly<Record<string, unknown>>;
}

/**
 * Returns the generated class of a message type.
 *
 * @param fullName A name such as `etcdserverpb.RangeRequest`, from {@link rpcSchemaOf}.
 */
export function messageClassOf(fullName: string): MessageClass {
  const packages = { etcdserverpb, grpc, quorate, v3electionpb, v3lockpb };
  const getProperty = (outer: unknown, name: string): unknown => (outer as Record<string, unknown>)[name];
  return fullName.split(".").reduce(getProperty, packages) as MessageClass;
}

function findDeclaration(fullName: string): AnyNestedObject | undefined {
  return fullName
    .split(".")
    .reduce<INamespace | undefined>((outer, name) => outer?.nested?.[name], protoDescriptor);
}

/** Looks for a type from the innermost scope outwards, as protoc does. Returns `undefined` for a scalar. */
function resolveTypeName(type: string, scope: string): string | undefined {
  if (type.startsWith(".")) return type.slice(1);
  const name = scope === "" ? type : `${scope}.${type}`;
  if (findDeclaration(name) !== undefined) return name;
  return scope === ""
    ? undefined
    : resolveTypeName(type, scope.slice(0, Math.max(0, scope.lastIndexOf("."))));
}

/** An operation of a service in the proto files. */
export interface DeclaredRpc extends RpcSchema {
  /** `etcdserverpb.KV/Range`, as in the path of a gRPC call. */
  readonly name: string;
  /**
   * Paths for `POST` with JSON, from the option `google.api.http`. Empty if the operation is not served over
   * HTTP.
   */
  readonly httpPaths: readonly string[];
}

/**
 * The proto option `google.api.http`, which gives a method its HTTP routes. Only the fields that our proto
 * files use are declared.
 */
interface HttpRule {
  /** The URL path for `POST` requests. */
  readonly post?: string;
  /**
   * Further HTTP routes of the method. protobufjs gives a single binding as an object, and several bindings
   * as an array.
   */
  readonly additional_bindings?: HttpRule | readonly HttpRule[];
}

/**
 * Returns all RPCs in the order of the proto files. This walks the whole proto descriptor, so call it only at
 * startup.
 */
export function declaredRpcs(): readonly DeclaredRpc[] {
  return findServices(protoDescriptor, []).flatMap(([service, { methods }]) =>
    Object.entries(methods).map(([method, methodDeclaration]) => {
      const name = `${service}/${method}`;
      return { name, ...rpcSchemaOf(name), httpPaths: httpPathsOf(methodDeclaration) };
    }),
  );
}

function findServices(
  namespace: INamespace,
  namespacePath: readonly string[],
): (readonly [string, IService])[] {
  return Object.entries(namespace.nested ?? {}).flatMap(([name, nested]) => {
    const nestedPath = [...namespacePath, name];
    if (isService(nested)) return [[nestedPath.join("."), nested] as const];
    return "nested" in nested ? findServices(nested, nestedPath) : [];
  });
}

function isService(nested: AnyNestedObject): nested is IService {
  return "methods" in nested;
}

function httpPathsOf({ parsedOptions = [] }: IMethod): string[] {
  const options = parsedOptions as readonly { readonly "(google.api.http)"?: HttpRule }[];
  return options.flatMap(({ "(google.api.http)": rule }) =>
    rule === undefined ? [] : collectPostPaths(rule),
  );
}

function collectPostPaths({ post, additional_bindings: additionalBindings = [] }: HttpRule): string[] {
  return [...(post === undefined ? [] : [post]), ...[additionalBindings].flat().flatMap(collectPostPaths)];
}
