<?xml version="1.0" encoding="UTF-8"?>
<!DOCTYPE topology SYSTEM "hwloc2.dtd">
<topology version="2.0">
 <object type="Machine" os_index="0" cpuset="0x3" complete_cpuset="0x3" nodeset="0x3" complete_nodeset="0x3" allowed_cpuset="0x3" allowed_nodeset="0x3">
  <object type="Package" os_index="0" cpuset="0x1" complete_cpuset="0x1" nodeset="0x1" complete_nodeset="0x1">
   <object type="NUMANode" os_index="0" cpuset="0x1" complete_cpuset="0x1" nodeset="0x1" complete_nodeset="0x1" local_memory="1099511627776"/>
   <object type="Core" os_index="0" cpuset="0x1" complete_cpuset="0x1" nodeset="0x1" complete_nodeset="0x1">
    <object type="PU" os_index="0" cpuset="0x1" complete_cpuset="0x1" nodeset="0x1" complete_nodeset="0x1"/>
   </object>
   <object type="Bridge" bridge_type="0-1" depth="0" bridge_pci="0000:[10-14]">
    <object type="Bridge" bridge_type="1-1" depth="1" bridge_pci="0000:[11-12]" pci_busid="0000:10:01.0" pci_type="0604 [10de:2335] [0000:0000] 00">
     <object type="PCIDev" pci_busid="0000:11:00.0" pci_type="0302 [10de:2335] [0000:0000] 00"/>
     <object type="PCIDev" pci_busid="0000:12:00.0" pci_type="0302 [10de:2335] [0000:0000] 00"/>
    </object>
    <object type="Bridge" bridge_type="1-1" depth="1" bridge_pci="0000:[13-14]" pci_busid="0000:10:02.0" pci_type="0604 [10de:2335] [0000:0000] 00">
     <object type="PCIDev" pci_busid="0000:13:00.0" pci_type="0302 [10de:2335] [0000:0000] 00"/>
     <object type="PCIDev" pci_busid="0000:14:00.0" pci_type="0302 [10de:2335] [0000:0000] 00"/>
    </object>
    <object type="PCIDev" pci_busid="0000:10:03.0" pci_type="0200 [10de:2335] [0000:0000] 00">
     <object type="OSDev" name="eth0" osdev_type="2"/>
    </object>
   </object>
  </object>
  <object type="Package" os_index="1" cpuset="0x2" complete_cpuset="0x2" nodeset="0x2" complete_nodeset="0x2">
   <object type="NUMANode" os_index="1" cpuset="0x2" complete_cpuset="0x2" nodeset="0x2" complete_nodeset="0x2" local_memory="1099511627776"/>
   <object type="Core" os_index="0" cpuset="0x2" complete_cpuset="0x2" nodeset="0x2" complete_nodeset="0x2">
    <object type="PU" os_index="1" cpuset="0x2" complete_cpuset="0x2" nodeset="0x2" complete_nodeset="0x2"/>
   </object>
   <object type="Bridge" bridge_type="0-1" depth="0" bridge_pci="0000:[90-94]">
    <object type="Bridge" bridge_type="1-1" depth="1" bridge_pci="0000:[91-92]" pci_busid="0000:90:01.0" pci_type="0604 [10de:2335] [0000:0000] 00">
     <object type="PCIDev" pci_busid="0000:91:00.0" pci_type="0302 [10de:2335] [0000:0000] 00"/>
     <object type="PCIDev" pci_busid="0000:92:00.0" pci_type="0302 [10de:2335] [0000:0000] 00"/>
    </object>
    <object type="Bridge" bridge_type="1-1" depth="1" bridge_pci="0000:[93-94]" pci_busid="0000:90:02.0" pci_type="0604 [10de:2335] [0000:0000] 00">
     <object type="PCIDev" pci_busid="0000:93:00.0" pci_type="0302 [10de:2335] [0000:0000] 00"/>
     <object type="PCIDev" pci_busid="0000:94:00.0" pci_type="0302 [10de:2335] [0000:0000] 00"/>
    </object>
    <object type="PCIDev" pci_busid="0000:90:03.0" pci_type="0108 [10de:2335] [0000:0000] 00">
     <object type="OSDev" name="nvme0n1" osdev_type="0"/>
    </object>
   </object>
  </object>
 </object>
 <distances2 type="NUMANode" nbobjs="2" kind="5" indexing="os">
  <indexes length="4">0 1 </indexes>
  <u64values length="12">10 21 21 10 </u64values>
 </distances2>
</topology>
