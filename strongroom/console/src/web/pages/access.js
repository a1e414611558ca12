// Who may use the cluster: users, their keys, groups, roles, directories, and the names of labels.

import { ask } from '../calls.js'
import { read } from '../cluster.js'
import { h } from '../dom.js'
import { count, date, duration } from '../format.js'
import { command, heading, problem, section, state, table } from '../ui.js'

const labelOf = (thing) => thing.label_name ?? thing.label_text
const keyState = (key) =>
  state(key.state === 'Active' ? 'good' : 'warn', key.state === 'Active' ? 'active' : 'disabled')
const created = { title: 'Created', value: (row) => row.created, show: (row) => date(row.created) }

/** A section with a table, or with what is wrong with its answer. */
function list(title, answer, id, columns, what, add) {
  return section(
    title,
    problem(answer, title),
    answer.value && table(id, { columns, rows: answer.value, what }),
    add && command(add),
  )
}

export function access({ operators }) {
  const [users, groups, keys, named, labels] = ['user ls', 'user group ls', 'key ls', 'kms-key ls', 'label ls'].map(
    (run) => read(run, { every: run === 'key ls' ? 5 : 20 }),
  )
  const perUser = Map.groupBy(keys.value ?? [], (key) => key.user)
  const ofUser = [
    { title: 'User', value: (user) => user.name },
    {
      title: 'Access keys',
      value: (user) => perUser.get(user.name)?.length ?? 0,
      show: (user) => count(perUser.get(user.name)?.length ?? 0),
      number: true,
    },
    created,
  ]
  const ofGroup = [
    { title: 'Group', value: (group) => group.name },
    { title: 'Members', value: (group) => group.members?.join(', ') ?? '' },
  ]
  const [roles, directories] = [ask('operator', { roles: {} }, 20), read('directory ls', { every: 20 })]
  const ofRole = [
    { title: 'Role', value: (role) => role.name },
    { title: 'Description', value: (role) => role.description },
    { title: 'Longest session', value: (role) => role.max_seconds, show: (role) => duration(role.max_seconds) },
    created,
  ]
  const ofDirectory = [
    { title: 'Directory', value: (one) => one.name },
    { title: 'Gives', value: (one) => [...new Set(one.rules.map((it) => `${it.role} at ${labelOf(it)}`))].join(', ') },
    { title: 'Roles that admit nobody', value: (one) => [...one.missing_roles, ...one.untrusting_roles].join(', ') },
    { title: 'Changed', value: (one) => one.changed, show: (one) => date(one.changed) },
  ]
  const ofKey = [
    { title: 'Access key', value: (key) => key.id, show: (key) => h('code', {}, key.id) },
    { title: 'User', value: (key) => key.user },
    { title: 'Label', value: labelOf },
    { title: 'State', value: (key) => key.state, show: keyState },
    created,
  ]
  const ofNamedKey = [
    { title: 'Encryption key', value: (key) => key.name },
    { title: 'Label', value: labelOf },
    { title: 'State', value: (key) => key.state, show: keyState },
    created,
  ]
  const ofLabel = [
    { title: 'Name', value: (label) => label.name },
    { title: 'Short', value: (label) => label.abbreviation ?? '' },
    { title: 'Kind', value: (label) => label.kind },
    { title: 'Number', value: (label) => label.number, number: true },
  ]
  const ofOperator = [
    { title: 'Number', value: (one) => one.number },
    { title: 'Role', value: (one) => one.role.toLowerCase() },
    {
      title: 'Valid until',
      value: (one) => one.expires,
      show: (one) => (one.withdrawn ? state('bad', `revoked ${date(one.withdrawn)}`) : date(one.expires)),
    },
  ]
  return [
    heading('Access'),
    list('Users', users, 'users', ofUser, 'users', 'strongroom user add NAME'),
    list('Access keys', keys, 'keys', ofKey, 'access keys', 'strongroom key add USER'),
    list('Groups', groups, 'groups', ofGroup, 'groups'),
    list('Roles', roles, 'roles', ofRole, 'roles', 'aws iam list-roles'),
    list('Directories', directories, 'directories', ofDirectory, 'directories', 'strongroom directory add FILE'),
    list('Encryption keys that clients name', named, 'named-keys', ofNamedKey, 'keys'),
    list('Names of labels', labels, 'labels', ofLabel, 'names'),
    list('Operators and monitors', operators, 'operators', ofOperator, 'operators'),
  ]
}
