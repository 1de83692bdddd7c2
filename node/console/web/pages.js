// The table of pages. A user sees the pages whose action their roles allow, and starts on the first.

/** @import {Content} from "./lib/dom.js" */
/** @import {IconName} from "./lib/icons.js" */
/** @import {Visit} from "./lib/route.js" */

/**
 * @typedef {object} Page
 * @property {string} path
 * @property {string} title
 * @property {string} action "" if every user may see the page
 * @property {string} [orAction] another action that opens the page
 * @property {string} module a file in pages/ whose default export is a Render
 * @property {string} [group] the part of the menu that lists the page
 * @property {IconName} [icon]
 * @property {string} [under] the path of the menu entry that an unlisted page belongs to
 */

/** @typedef {(visit: Visit) => Content} Render */

/** @type {Page[]} */
export const pages = [
  { path: "/overview", title: "Overview", action: "observe", module: "overview", group: "Health", icon: "shield" },
  { path: "/capacity", title: "Capacity", action: "observe", module: "capacity", group: "Health", icon: "pie" },
  { path: "/performance", title: "Performance", action: "observe", module: "performance", group: "Health", icon: "pulse" },
  { path: "/jobs", title: "Jobs", action: "observe", module: "jobs", group: "Health", icon: "clock" },
  { path: "/alerts", title: "Alerts", action: "admin", module: "alerts", group: "Health", icon: "warn" },
  { path: "/checklist", title: "Checklist", action: "admin", module: "checklist", group: "Health", icon: "checklist" },

  { path: "/studies", title: "Studies", action: "query", module: "studies", group: "Patients", icon: "search" },
  { path: "/studies/{uid}", title: "Study", action: "query", module: "study", under: "/studies" },
  { path: "/patient", title: "Patient", action: "query", module: "patient", under: "/studies" },
  { path: "/remote", title: "Search another archive", action: "curate", module: "remote", under: "/studies" },
  { path: "/display", title: "Images from the record", action: "query", module: "display", under: "/studies" },
  { path: "/ohif", title: "OHIF viewer", action: "retrieve", module: "ohif", under: "/studies" },
  { path: "/worklist", title: "Worklist", action: "worklist", module: "worklist", group: "Patients", icon: "calendar" },
  { path: "/shares", title: "Shares", action: "share", module: "shares", group: "Patients", icon: "link" },
  { path: "/sends", title: "Outgoing queue", action: "send", orAction: "observe", module: "sends", group: "Patients", icon: "external" },
  { path: "/import", title: "Import", action: "store", module: "import", group: "Patients", icon: "upload" },

  { path: "/qc", title: "Quality control", action: "curate", module: "qc", group: "Curation", icon: "checklist" },
  { path: "/corrections", title: "Corrections", action: "curate", module: "corrections", group: "Curation", icon: "edit" },
  { path: "/hl7", title: "HL7 messages", action: "curate", module: "hl7", group: "Curation", icon: "document" },
  { path: "/holds", title: "Holds", action: "curate", module: "holds", group: "Curation", icon: "lock" },

  { path: "/aes", title: "Devices (AEs)", action: "observe", module: "aes", group: "Connections", icon: "plug" },
  { path: "/device", title: "Device", action: "observe", module: "device", under: "/aes" },
  { path: "/hl7-senders", title: "HL7 senders", action: "observe", module: "hl7-senders", group: "Connections", icon: "plug" },
  { path: "/routes", title: "Routes", action: "admin", module: "routes", group: "Connections", icon: "external" },
  { path: "/migration", title: "Migration", action: "observe", module: "migration", group: "Connections", icon: "download" },

  { path: "/nodes", title: "Nodes", action: "observe", module: "nodes", group: "Storage", icon: "server" },
  { path: "/disks", title: "Disks", action: "observe", module: "disks", group: "Storage", icon: "disk" },
  { path: "/backups", title: "Backups", action: "observe", module: "backups", group: "Storage", icon: "box" },
  { path: "/drills", title: "Drills", action: "observe", module: "drills", group: "Storage", icon: "target" },
  { path: "/retention", title: "Retention", action: "observe", module: "retention", group: "Storage", icon: "hourglass" },

  { path: "/users", title: "Users and roles", action: "admin", module: "users", group: "Security", icon: "person" },
  { path: "/deidentify", title: "De-identification", action: "admin", module: "deidentify", group: "Security", icon: "shield" },
  { path: "/audit", title: "Audit log", action: "audit", module: "audit", group: "Security", icon: "eye" },
  { path: "/audit/report", title: "Access report", action: "audit", module: "audit-report", under: "/audit" },
  { path: "/account", title: "Your account", action: "", module: "account" },
];
