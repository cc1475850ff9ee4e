/** Pieces of Pacemaker's configuration. */

type Values = Readonly<Record<string, string | number | boolean>>;

function attributes(element: string, id: string, values: Values): string {
  const pairs = Object.entries(values).map(
    ([name, value]) => `<nvpair id="${id}-${name}" name="${name}" value="${value}"/>`,
  );
  return `<${element} id="${id}">${pairs.join('')}</${element}>`;
}

/** `ocf:dmlog:mirror` for the mirror of this name. */
export function mirrorResource(name: string): string {
  return `<primitive id="${name}" class="ocf" provider="dmlog" type="mirror">
    ${attributes('instance_attributes', `${name}-parameters`, { name })}
    <operations><op id="${name}-monitor" name="monitor" interval="120s"/></operations>
  </primitive>`;
}

/** A cluster with the lab's fence device and these resources. */
export function configuration(resources: string): string {
  const power = `<primitive id="power" class="stonith" type="fence_lab">
    ${attributes('instance_attributes', 'power-parameters', { pcmk_host_list: 'n1 n2 n3' })}
  </primitive>`;
  return baseConfiguration(`${power}${resources}`, { 'no-quorum-policy': 'freeze' });
}

/** Timeouts allow for a busy host. */
export function baseConfiguration(resources = '', more: Values = {}): string {
  const properties = { 'dc-deadtime': '5s', 'load-threshold': '10000%', 'stonith-timeout': '240s', ...more };
  return `<crm_config>${attributes('cluster_property_set', 'cib-bootstrap-options', properties)}</crm_config>
    <nodes/>
    <resources>${resources}</resources>
    <constraints/>
    <rsc_defaults>${attributes('meta_attributes', 'resources', { 'resource-stickiness': 1 })}</rsc_defaults>
    <op_defaults>${attributes('meta_attributes', 'operations', { timeout: '240s' })}</op_defaults>`;
}
