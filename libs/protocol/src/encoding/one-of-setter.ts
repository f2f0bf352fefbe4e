import { util } from "protobufjs/minimal";

// After each field of a `oneof` that it decodes, protobufjs deletes all other fields. They are hardly ever
// there, and each `delete` is a slow call into V8. This setter deletes only the fields that the message has.
// The generated code takes it when it is loaded.
util.oneOfSetter = (fields) =>
  function (this: Record<string, unknown>, name) {
    for (const key of Object.keys(this)) if (key !== name && fields.includes(key)) delete this[key];
  };
