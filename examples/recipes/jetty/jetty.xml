<?xml version="1.0"?>
<!DOCTYPE Configure PUBLIC "-//Jetty//Configure//EN" "configure_9_3.dtd">
<Configure id="Server" class="org.eclipse.jetty.server.Server">
  <Arg type="int">8000</Arg>
  <Set name="handler">
    <New class="org.eclipse.jetty.server.handler.ResourceHandler">
      <Set name="resourceBase">.</Set>
    </New>
  </Set>
</Configure>
