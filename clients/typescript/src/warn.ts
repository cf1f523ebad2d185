/** Control characters, Unicode line breaks, and overrides of the text direction. */
const controls = /[\p{Control}\u2028-\u202e\u2066-\u2069]/gu;

/** Escapes the characters with which another owner's text could garble a log or a terminal. */
function escapeControls(text: string): string {
  return text.replace(controls, (control) => (control === "\n" ? "\\n" : `\\u${control.charCodeAt(0).toString(16).padStart(4, "0")}`));
}

/** Warns in the way of the platform: Node prints it, and programs can listen to its `warning`. */
export function warn(text: string): void {
  const message = escapeControls(text);
  const { process } = globalThis as { process?: { emitWarning?(message: string, type: string): void } };
  if (process?.emitWarning) process.emitWarning(message, "HoldfastWarning");
  else console.warn(message);
}
