import { util } from "protobufjs/minimal";

// After protobufjs decodes a field of a `oneof`, it deletes all other fields of that `oneof`. Those fields
// are hardly ever present, and each `delete` is a slow call into V8. This replacement setter deletes only the
// fields that the message has. The generated code picks the setter up when it is loaded.
util.oneOfSetter = (fields) =>
  function (this: Record<string, unknown>, name) {
    for (const key of Object.keys(this)) if (key !== name && fields.includes(key)) delete this[key];
  };
